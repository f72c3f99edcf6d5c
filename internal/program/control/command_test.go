package control

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/supervisor"
)

// TestOrders: each command of a Client arrives as it is meant.
func TestOrders(t *testing.T) {
	var got Command
	c := Client{Socket: start(t, Source{Tree: sampleTree, Operator: OperatorFunc(func(_ context.Context, o Command) (r Result, err error) {
		got = o
		switch o.On {
		case "nobody":
			err = fmt.Errorf("actors: pool nobody: %w", supervisor.ErrNotFound)
		case "broken":
			err = errors.New("it is broken")
		}
		return Result{Cancelled: 2}, err
	})})}
	for _, id := range []string{"mail", "a b#c%2f?d=é"} {
		for _, command := range []Command{
			{Verb: "restart", On: id},
			{Verb: "reload", Wait: true},
			{Verb: "scale", On: id, Workers: 3},
			{Verb: "pause", On: id},
			{Verb: "resume", On: id},
			{Verb: "limit", On: id, High: 9, Low: -1},
			{Verb: "limit", On: id, High: 1, Low: -1},
			{Verb: "limit", On: id, High: 9},
			{Verb: "signal", On: id + "/1", Signal: "sigterm"},
			{Verb: "recycle", On: id + "/1", Wait: true, Since: time.Unix(1800000000, 5)},
			{Verb: "scale", On: id, Workers: 3, Wait: true},
			{Verb: "kill", On: id + "/1"},
		} {
			_, err := c.Do(t.Context(), command)
			if command.Low < 0 {
				command.Low = map[int]int{9: 5, 1: 0}[command.High]
			}
			if diff := cmp.Diff(command, got); diff != "" || err != nil {
				t.Errorf("%v, -want +got:\n%s", err, diff)
			}
		}
	}
	// The id of a message may be anything.
	if r, err := c.Do(t.Context(), Command{Verb: "cancel", On: "../a//b"}); err != nil || r.Cancelled != 2 || got.On != "../a//b" {
		t.Errorf(`got %d, %q, %v, want 2, "../a//b" and no error`, r.Cancelled, got.On, err)
	}
	if _, err := c.Do(t.Context(), Command{Verb: "pause", On: "nobody"}); !errors.Is(err, ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
	for want, command := range map[string]Command{
		"it is broken":             {Verb: "pause", On: "broken"},
		"workers must be a number": {Verb: "scale", On: "mail"},
		"low must be a number":     {Verb: "limit", On: "mail", High: 5, Low: 5},
		"high must be a number":    {Verb: "limit", On: "mail", Low: -1},
		`no signal "WINK"`:         {Verb: "signal", On: "mail/1", Signal: "WINK"},
	} {
		if _, err := c.Do(t.Context(), command); err == nil || errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestNothingIsOffered(t *testing.T) {
	c := Client{Socket: start(t, Source{Tree: sampleTree})}
	for _, v := range verbs() {
		if _, err := c.Do(t.Context(), Command{Verb: v[0], On: "mail"}); !errors.Is(err, ErrNotOffered) || errors.Is(err, ErrUnreachable) {
			t.Errorf("%s: got %v, want ErrNotOffered", v[0], err)
		}
	}
}

func TestReloadAndDiff(t *testing.T) {
	want := []Change{{Pool: "mail", Action: "scale", Keys: []string{"workers"}, Text: "workers 8 -> 16"}}
	var failure error
	c := Client{Socket: start(t, Source{Tree: sampleTree, Operator: OperatorFunc(func(_ context.Context, o Command) (Result, error) {
		if o.Verb == "diff" && string(o.YAML) != "version: 1\n" {
			return Result{}, &InvalidError{[]string{"stdin:1:1: no", "stdin:2:1: neither"}}
		}
		return Result{Changes: want}, failure
	})})}
	for _, command := range []Command{{Verb: "reload"}, {Verb: "diff", YAML: []byte("version: 1\n")}} {
		got, err := c.Do(t.Context(), command)
		if diff := cmp.Diff(want, got.Changes); diff != "" || err != nil {
			t.Errorf("%s: %v, -want +got:\n%s", command.Verb, err, diff)
		}
	}
	_, err := c.Do(t.Context(), Command{Verb: "diff", YAML: []byte("version: 2\n")})
	if invalid, ok := errors.AsType[*InvalidError](err); !ok || len(invalid.Mistakes) != 2 || !strings.Contains(err.Error(), "stdin:1:1: no") {
		t.Errorf("a wrong file: got %v", err)
	}
	if _, err = c.Do(t.Context(), Command{Verb: "diff", YAML: make([]byte, maxYAML+1)}); err == nil || !strings.Contains(err.Error(), "too large") {
		t.Errorf("a huge file: got %v", err)
	}
	// What was changed before it failed is said.
	failure = errors.New("the second pool does not start")
	got, err := c.Do(t.Context(), Command{Verb: "reload"})
	if diff := cmp.Diff(want, got.Changes); diff != "" || err == nil || err.Error() != failure.Error() {
		t.Errorf("half a reload: %v, -want +got:\n%s", err, diff)
	}
}

func TestParseSignal(t *testing.T) {
	for text, want := range map[string]syscall.Signal{
		"TERM": syscall.SIGTERM, "sigusr1": syscall.SIGUSR1, "9": syscall.SIGKILL, "": 0, "0": 0, "-1": 0, "WINK": 0, "1000": 0,
	} {
		if got, err := ParseSignal(text); got != want || (err == nil) != (want != 0) {
			t.Errorf("%q: got %v, %v, want %v", text, got, err, want)
		}
	}
}

func TestAReplacementThatTakesMinutes(t *testing.T) {
	for _, c := range []struct {
		name, query string
		patience    time.Duration // of the caller
		status      int
		completes   bool
	}{
		{"is awaited with wait=true", "?wait=true", time.Hour, http.StatusOK, true},
		{"continues after the time limit, as the response says", "", time.Hour, http.StatusConflict, true},
		{"is cancelled if its caller leaves", "", time.Second, http.StatusConflict, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			completed := make(chan bool, 1)
			s := Source{Operator: OperatorFunc(func(ctx context.Context, _ Command) (Result, error) {
				select {
				case <-time.After(3 * time.Minute):
				case <-ctx.Done():
				}
				completed <- ctx.Err() == nil
				return Result{}, context.Cause(ctx)
			})}
			ctx, leave := context.WithCancel(t.Context())
			defer time.AfterFunc(c.patience, leave).Stop()
			w := httptest.NewRecorder()
			s.carryOut("recycle")(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/"+c.query, nil))
			saysContinues := strings.Contains(w.Body.String(), "continues")
			if got := <-completed; w.Code != c.status || got != c.completes || saysContinues && !got {
				t.Errorf("%s: got status %d with %s, and completed %v", c.name, w.Code, w.Body, got)
			}
		})
	}
}
