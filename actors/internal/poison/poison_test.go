package poison

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
)

func duration(t *testing.T, text string) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// Each line of a case is a time and an event: "add NAME STARTED CRASHES", "remove NAME", or "idle" or
// "busy", which advance the checks. The output says which jobs may start, and which one is alone.
func TestChecks(t *testing.T) {
	datadriven.RunTest(t, "testdata/golden/checks", func(t *testing.T, d *datadriven.TestData) string {
		var s Checks
		var out strings.Builder
		checks := map[string]*Check{}
		for line := range strings.Lines(d.Input) {
			words := strings.Fields(line)
			now := time.Unix(1, 0).Add(duration(t, words[0]))
			switch words[1] {
			case "add":
				check := &Check{Pool: words[2]}
				if _, err := fmt.Sscan(strings.Join(words[3:], " "), &check.Started, &check.Crashes); err != nil {
					t.Fatal(err)
				}
				checks[words[2]] = check
				s.Add(check, now)
			case "remove":
				s.Remove(checks[words[2]])
				delete(checks, words[2])
			default:
				s.Advance(now, words[1] == "busy")
			}
			admitted := slices.DeleteFunc(slices.Sorted(maps.Keys(checks)), func(name string) bool { return !s.Admitted(checks[name]) })
			fmt.Fprintf(&out, "%-18s may start %v, alone %q, active %v\n", strings.TrimSpace(line), admitted, s.Alone(now), s.Active())
		}
		return out.String()
	})
}

// Each line of a case is a time and an event: "join NAME MARK" or "leave NAME".
func TestGroup(t *testing.T) {
	datadriven.RunTest(t, "testdata/golden/group", func(t *testing.T, d *datadriven.TestData) string {
		var g Group
		var out strings.Builder
		members := map[string]*Member{}
		for line := range strings.Lines(d.Input) {
			words := strings.Fields(line)
			if words[1] == "leave" {
				g.Leave(members[words[2]])
				continue
			}
			var mark Mark
			if _, err := fmt.Sscan(words[3], &mark); err != nil {
				t.Fatal(err)
			}
			m, wait := g.Join(mark, time.Unix(1, 0).Add(duration(t, words[0])))
			members[words[2]] = m
			if m == nil {
				fmt.Fprintf(&out, "%s waits %v\n", words[2], wait)
			} else {
				fmt.Fprintf(&out, "%s joins\n", words[2])
			}
		}
		return out.String()
	})
}

func TestDecide(t *testing.T) {
	datadriven.RunTest(t, "testdata/golden/decide", func(t *testing.T, d *datadriven.TestData) string {
		delivery := Delivery{Limit: 100, Slots: 4, Held: 1, ReturnedHere: d.HasArg("returned-here"), HasCrashLog: d.HasArg("crash-log")}
		mark := 0
		number := 1
		for name, field := range map[string]*int{
			"mark": &mark, "marked-here": (*int)(&delivery.MarkedHere), "number": &number, "returns": &delivery.Returns, "limit": &delivery.Limit,
			"crashes": &delivery.Crashes, "slots": &delivery.Slots, "held": &delivery.Held,
		} {
			d.MaybeScanArgs(t, name, field)
		}
		delivery.Mark = Mark(mark)
		delivery.Number = int64(number)
		switch decision, next := delivery.Decide(); {
		case decision == DeadLetter:
			return "dead letter"
		case decision == Keep:
			return "keep"
		case next == Watched:
			return "watched"
		case next.Alone():
			return fmt.Sprintf("mark %d, alone for %v", next, (&Check{Crashes: next.Crashes()}).Limit())
		default:
			return fmt.Sprintf("mark %d, in a group of %d", next, next.GroupSize())
		}
	})
}
