package redelivery

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"
)

// consumer is identified by its address.
type consumer struct{ _ byte }

func newMemory(limit int) *Memory[string, *consumer] {
	return NewMemory[string, *consumer](limit, "ack")
}

// TestMemory: what is recalled, line by line.
func TestMemory(t *testing.T) {
	m, now := newMemory(4), time.Unix(0, 0)
	sources := map[string]*consumer{}
	from := func(name string) *consumer {
		if sources[name] == nil {
			sources[name] = new(consumer)
		}
		return sources[name]
	}
	datadriven.RunTest(t, "testdata/golden/memory", func(t *testing.T, d *datadriven.TestData) string {
		var out strings.Builder
		for line := range strings.Lines(d.Input) {
			w := strings.Fields(line)
			k, sum := Key{}, uint64(1)
			if len(w) > 1 {
				k = Key{ID: w[1], Attempt: 1}
			}
			switch w[0] {
			case "new":
				m, now = newMemory(4), time.Unix(0, 0)
			case "wait":
				d, err := time.ParseDuration(w[1])
				if err != nil {
					t.Fatal(err)
				}
				now = now.Add(d)
			case "acked":
				m.Acked(k, sum, from(w[2]), now)
			case "lost":
				m.Lost(from(w[1]), now)
			case "closed":
				m.Closed(from(w[1]))
			case "unsent":
				m.Unsent(k, sum, "retry", now)
			case "extend":
				m.Extend(k)
			case "unrun":
				m.Forget(k, func() uint64 { return sum })
			case "unrun-other":
				m.Forget(k, func() uint64 { return 2 })
			case "consumer":
				m.Arrived(from(w[1]), now)
			case "size":
				n, _ := strconv.Atoi(w[1])
				m.Resize(n)
			case "fresh", "again", "other":
				if w[0] == "other" {
					sum = 2
				}
				v, ok := m.Recall(k, w[0] != "fresh", func() uint64 { return sum }, now)
				fmt.Fprintf(&out, "%s: %s\n", strings.Join(w, " "), cmp.Or(v, "run"))
				if ok != (v != "") {
					t.Errorf("%v with %q", ok, v)
				}
			default:
				t.Fatalf("what is %q?", w[0])
			}
		}
		return out.String()
	})
}

// A message is recalled at most as often as an equal one was done. A new message is never recalled.
func TestMemoryProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m, now := newMemory(rapid.IntRange(1, 6).Draw(t, "limit")), time.Unix(0, 0)
		live := []*consumer{new(consumer)}
		results := map[Key]int{}
		id := rapid.Custom(func(t *rapid.T) Key {
			return Key{ID: rapid.StringOf(rapid.RuneFrom([]rune("ab"))).Draw(t, "id"), Attempt: 1}
		})
		pick := rapid.Custom(func(t *rapid.T) *consumer { return live[rapid.IntRange(0, len(live)-1).Draw(t, "source")] })
		sum := func() uint64 { return 1 }
		t.Repeat(map[string]func(*rapid.T){
			"acked":  func(t *rapid.T) { k := id.Draw(t, "k"); m.Acked(k, 1, pick.Draw(t, "s"), now); results[k]++ },
			"unsent": func(t *rapid.T) { k := id.Draw(t, "k"); m.Unsent(k, 1, "ack", now); results[k]++ },
			"lost": func(t *rapid.T) {
				m.Lost(pick.Draw(t, "s"), now)
				live = append(live, new(consumer))
			},
			"arrived": func(t *rapid.T) { m.Arrived(pick.Draw(t, "s"), now) },
			"forget":  func(t *rapid.T) { m.Forget(id.Draw(t, "k"), sum) },
			"wait":    func(t *rapid.T) { now = now.Add(time.Duration(rapid.IntRange(0, 300).Draw(t, "s")) * time.Second) },
			"resize":  func(t *rapid.T) { m.Resize(rapid.IntRange(1, 6).Draw(t, "limit")) },
			"fresh": func(t *rapid.T) {
				if _, ok := m.Recall(id.Draw(t, "k"), false, sum, now); ok {
					t.Fatal("a new message is recalled")
				}
			},
			"other": func(t *rapid.T) {
				if _, ok := m.Recall(id.Draw(t, "k"), true, func() uint64 { return 2 }, now); ok {
					t.Fatal("a message with other contents is recalled")
				}
			},
			"again": func(t *rapid.T) {
				k := id.Draw(t, "k")
				if _, ok := m.Recall(k, true, sum, now); ok {
					results[k]--
					if results[k] < 0 {
						t.Fatalf("%v is recalled more often than it is done", k)
					}
				}
			},
			"": func(t *rapid.T) {
				if len(m.recent) > m.limit || len(m.kept) > maxKept || len(m.order) > 2*len(m.kept)+minRecent {
					t.Fatalf("%d recent of %d, %d kept, %d in order", len(m.recent), m.limit, len(m.kept), len(m.order))
				}
			},
		})
	})
}

func TestOldestOutcomesAreDroppedAtTheLimit(t *testing.T) {
	m := newMemory(1)
	for i := range maxKept + 10 {
		m.Unsent(Key{ID: strconv.Itoa(i)}, 1, "ack", time.Unix(0, 0))
	}
	sum := func() uint64 { return 1 }
	if _, ok := m.Recall(Key{ID: "9"}, true, sum, time.Unix(0, 0)); ok || len(m.kept) != maxKept {
		t.Errorf("%d are kept, the tenth of them: %v", len(m.kept), ok)
	}
	if _, ok := m.Recall(Key{ID: "10"}, true, sum, time.Unix(0, 0)); !ok {
		t.Error("the eleventh is forgotten")
	}
}
