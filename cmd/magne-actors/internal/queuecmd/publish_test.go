package queuecmd

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// stallingSession accepts and confirms a message each second until it has the
// given numbers of them; then it blocks, as RabbitMQ does during an alarm.
type stallingSession struct {
	broker.Session
	accept, confirm int
}

func (s *stallingSession) Publish(ctx context.Context, _ *broker.Publication, done func(error)) error {
	if s.accept == 0 {
		<-ctx.Done()
		return ctx.Err()
	}
	<-time.After(time.Second)
	s.accept--
	if s.confirm > 0 {
		s.confirm--
		done(nil)
	}
	return nil
}

func (*stallingSession) Close(context.Context) error  { return nil }
func (*stallingSession) Done() <-chan struct{}        { return nil }
func (*stallingSession) Blocked() (string, time.Time) { return "", time.Time{} }

func TestPublishStalls(t *testing.T) {
	for name, c := range map[string]struct {
		session    stallingSession
		n          int
		confirmed  int
		unknown    int
		took       time.Duration // the timeout is 3 s
		wantStatus int
		want       string
	}{
		"never":      {session: stallingSession{accept: 10, confirm: 10}, n: 10, confirmed: 10, took: 10 * time.Second},
		"at once":    {n: 10, took: 3 * time.Second, wantStatus: exit.CodeTemporary, want: "nothing was accepted for 3s"},
		"midway":     {session: stallingSession{accept: 5, confirm: 4}, n: 10, confirmed: 4, unknown: 1, took: 8 * time.Second, wantStatus: exit.CodeTemporary, want: "nothing was accepted for 3s"},
		"at the end": {session: stallingSession{accept: 10, confirm: 9}, n: 10, confirmed: 9, unknown: 1, took: 13 * time.Second, wantStatus: exit.CodeTemporary, want: "nothing was confirmed for 3s"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				json, err := codec.ByName("json")
				if err != nil {
					t.Fatal(err)
				}
				target := target{queue: broker.Queue{Name: "q"}, codec: json, timeout: 3 * time.Second}
				begin := time.Now()
				got, err := target.run(t.Context(), &c.session, target.repeat(c.n, "t", nil), newTally(io.Discard, c.n))
				if took := time.Since(begin); took != c.took {
					t.Errorf("took %v, want %v", took, c.took)
				}
				if got.Confirmed != c.confirmed || got.Unknown != c.unknown {
					t.Errorf("got %+v, want %d confirmed, %d unknown", got, c.confirmed, c.unknown)
				}
				if exit.Status(err) != c.wantStatus || errors.Is(err, errStalled) != (c.wantStatus != exit.CodeOK) || err != nil && !strings.Contains(err.Error(), c.want) {
					t.Errorf("got status %d, error %v, want %d and %q", exit.Status(err), err, c.wantStatus, c.want)
				}
			})
		})
	}
}

// TestFrom: a file is checked to its end before anything is published, a pipe as it comes.
func TestFrom(t *testing.T) {
	wide := func(text string) string {
		b := []byte{0xff, 0xfe}
		for _, c := range text {
			b = append(b, byte(c), byte(c>>8))
		}
		return string(b)
	}
	for name, c := range map[string]struct {
		text string
		good int    // those before the error
		want string // the error, after the name of the file
		said string // on stderr, for a file
	}{
		"good":                 {text: "[1]\r\n\n \t\n[\"a\", {\"k\": null}]", good: 2},
		"byte order mark":      {text: "\ufeff[1]\n", good: 1},
		"UTF-16":               {text: wide("[\"ü\"]\r\n[2]\r\n"), good: 2},
		"Latin-1":              {text: "[1]\n[2]\n[\"Z\xfcrich\"]\n[4]\n", good: 2, want: ":3: not UTF-8: save the file as UTF-8"},
		"an object":            {text: "[1]\n{\"w\": 1}\n", good: 1, want: `:2: not a JSON array of arguments, as ["cat.png", 640]`},
		"null":                 {text: "null", want: `:1: not a JSON array of arguments, as ["cat.png", 640]`},
		"cut off":              {text: "[1]\n[1, ", good: 1, want: ":2: json: encode: args: not JSON: unexpected end of JSON input at byte 3: each job needs its whole array on one line, as `jq -c` writes it"},
		"nested":               {text: strings.Repeat("[", 64) + strings.Repeat("]", 64), want: ":1: json: encode: args: nested deeper than 63 levels at byte 63"},
		"larger than the pool": {text: "[1]\n[\"" + strings.Repeat("x", 1000) + "\"]", good: 1, want: ":2: the message has 1068 bytes, the pool takes 1000 (max_body, or --max-body without a configuration)"},
		"a line too long":      {text: "[1]\n" + strings.Repeat("x", maxLine+1), good: 1, want: ":2: the line is longer than 16 MiB"},
		"an array of them":     {text: `[["a", 1], ["b", 2]]`, good: 1, said: " is one job with 2 lists as its arguments: for 2 jobs write each list on a line of its own\n"},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "args.jsonl")
			if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
				t.Fatal(err)
			}
			for from, hint := range map[string]string{file: "nothing was published", "-": "continue from line " + strconv.Itoa(c.good+1)} {
				var stderr strings.Builder
				e := &term.Env{Stdin: strings.NewReader(c.text), Stderr: &stderr}
				x := target{codec: codec.JSON{}, maxBody: 1000}
				good := 0
				messages, total, end, err := x.messages(t.Context(), e, &publishFlags{from: from}, "t", nil)
				if err == nil {
					defer end()
					for _, err = range messages {
						if err == nil {
							good++
						}
					}
				}
				shown, before, said := file, 0, c.said
				if from == "-" {
					shown, before, said = "stdin", c.good, ""
				}
				if c.want == "" {
					if err != nil || good != c.good || from == file && total != good || said != "" && stderr.String() != file+said {
						t.Errorf("%s: got %d of %d, %v, %q, want %d", from, good, total, err, stderr.String(), c.good)
					}
					continue
				}
				status, ok := errors.AsType[*exit.StatusError](err)
				if !ok || status.Status != exit.CodeUsage || err.Error() != shown+c.want || !strings.Contains(status.Hint, hint) || good != before {
					t.Errorf("%s: got %d and %v (%+v), want %d and %s", from, good, err, status, before, c.want)
				}
			}
		})
	}
}

func TestArgumentsAreUTF8(t *testing.T) {
	if got, err := argList([]string{"1", "Zürich"}); err != nil || string(got) != `[1,"Zürich"]` {
		t.Errorf(`got %s, %v, want [1,"Zürich"]`, got, err)
	}
	for _, bad := range []string{"Z\xfcrich", "\"Z\xfcrich\""} {
		if got, err := argList([]string{"1", bad}); err == nil || err.Error() != "argument 2 of the job is not UTF-8" {
			t.Errorf("%q: got %s, %v", bad, got, err)
		}
	}
}

func TestChoosePoolOfASharedQueue(t *testing.T) {
	f := &config.File{Pools: []config.Pool{
		{Name: "first", Queue: "q"},
		{Name: "second", Queue: "q", Tasks: map[string]config.Task{"mail": {}}},
	}}
	for name, want := range map[string]string{"mail": "second", "unlisted": "first"} {
		if got, err := choosePool(f, "q", name); err != nil || got.Name != want {
			t.Errorf("%s: got %+v, %v, want the pool %s", name, got, err, want)
		}
	}
}

func TestLongWaitIsExplained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for took, want := range map[time.Duration]int{time.Second: 0, time.Minute: 1} {
			var out strings.Builder
			stop := explainLongWait(&out, "7")
			<-time.After(took)
			stop()
			if strings.Count(out.String(), "still waiting for job 7") != want {
				t.Errorf("after %v: got %q, want %d hints", took, out.String(), want)
			}
		}
	})
}

func TestAnArgumentThatIsTooDeepIsNotSentAsText(t *testing.T) {
	opened := strings.Repeat("[", 30_000)
	for text, refused := range map[string]bool{opened + strings.Repeat("]", 30_000): true, opened: false, "[draft] title": false, "[1]": false, "": false} {
		_, errList := argList([]string{text})
		_, errNamed := namedArgs([]string{"a=" + text})
		if (errList != nil) != refused || (errNamed != nil) != refused {
			t.Errorf("%.20s: got %v and %v, want refused = %t", text, errList, errNamed, refused)
		}
	}
}

// endingSession loses its connection when done is closed.
type endingSession struct {
	stallingSession
	done chan struct{}
}

func (s *endingSession) Done() <-chan struct{} { return s.done }
func (*endingSession) Err() error              { return io.EOF }

func TestPublishFailsIfTheConnectionIsLostBetweenTwoJobs(t *testing.T) {
	for _, before := range []int{0, 2} {
		synctest.Test(t, func(t *testing.T) {
			json, err := codec.ByName("json")
			if err != nil {
				t.Fatal(err)
			}
			target := target{queue: broker.Queue{Name: "q"}, codec: json, timeout: time.Minute}
			session := &endingSession{stallingSession{accept: before, confirm: before}, make(chan struct{})}
			slowInput := func(yield func(*task.Raw, error) bool) {
				target.repeat(before, "t", nil)(yield)
				<-time.After(time.Hour)
				close(session.done)
				<-time.After(time.Hour)
				yield(target.encode("t", nil))
				<-t.Context().Done() // the input never ends
			}
			got, err := target.run(t.Context(), session, slowInput, newTally(io.Discard, -1))
			failure, ok := errors.AsType[*exit.StatusError](err)
			if !ok || failure.Status != exit.CodeTemporary || got.Confirmed != before || !strings.Contains(failure.Hint, "from number "+strconv.Itoa(before+1)) {
				t.Errorf("got %+v and %#v, want %d confirmed, status 75 and the number of the first missing job", got, err, before)
			}
		})
	}
}

// Dramatiq sends a job's retry to the queue that its body names.
func TestAMessageForDramatiqNamesItsQueue(t *testing.T) {
	raw, err := (&target{queue: broker.Queue{Name: "mail"}, codec: codec.Dramatiq{}}).encode("send", nil)
	if err != nil || !strings.Contains(string(raw.Body), `"queue_name":"mail"`) {
		t.Errorf("got %+v, %v, want the queue in the body", raw, err)
	}
}
