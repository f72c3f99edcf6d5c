//go:build linux

package contract

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/task"
)

// reaction is what a task does in its first run.
type reaction string

const (
	finishes reaction = "finishes" // before it is told to stop
	returns  reaction = "returns"  // normally, with half of its work done, after it has checked for the stop
	raises   reaction = "raises"
	ignores  reaction = "ignores" // finishes its work after it was told to stop, without such a check
	hangs    reaction = "hangs"
	outlasts reaction = "outlasts" // works for longer than the timeout, and never checks for a stop
)

// arguments are those of each task.
type arguments struct {
	path     string // the file for its effects; the first run waits until path.go exists, or it is told to stop
	reaction reaction
	size     int // of its result
}

func decode(args []byte) (a arguments) {
	if err := json.Unmarshal(args, &[]any{&a.path, &a.reaction, &a.size}); err != nil {
		panic(err)
	}
	return a
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func (a arguments) note(line string) error {
	f, err := os.OpenFile(a.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, line)
	return errors.Join(err, f.Close())
}

func work(ctx context.Context, a arguments, attempt int) (string, error) {
	waits := !exists(a.path)
	if waits && a.reaction == returns {
		return loopUntilStopped(ctx, a, attempt)
	}
	if err := a.note(fmt.Sprint("attempt ", attempt)); err != nil {
		return "", err
	}
	if waits && a.reaction == outlasts {
		<-time.After(4200 * time.Millisecond)
		return strings.Repeat("x", a.size), a.note("finished")
	}
	told := ctx.Done()
	for waits && !exists(a.path+".go") {
		select {
		case <-time.After(50 * time.Millisecond):
			continue
		case <-told:
			told = nil
		}
		if a.reaction == raises {
			return "", ctx.Err()
		}
		waits = a.reaction == hangs
	}
	return strings.Repeat("x", a.size), a.note("finished")
}

// loopUntilStopped notes its attempt after its first check, because only a check that is repeated counts.
func loopUntilStopped(ctx context.Context, a arguments, attempt int) (string, error) {
	note := sync.OnceValue(func() error { return a.note(fmt.Sprint("attempt ", attempt)) })
	for ctx.Err() == nil {
		if err := note(); err != nil {
			return "", err
		}
		if exists(a.path + ".go") {
			return strings.Repeat("x", a.size), a.note("finished")
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
		}
	}
	return "partial", note()
}

func tasks() *task.Mux {
	mux := task.NewMux()
	handle := func(name string, f task.HandlerFunc) { mux.Handle(name, f) }
	handle("plain", func(ctx context.Context, m *task.Message) error {
		result, err := work(ctx, decode(m.Args), m.Attempt)
		task.Return(ctx, result)
		return err
	})
	step := func(ctx context.Context, m *task.Message) error {
		result, err := task.Step(ctx, "work", func(ctx context.Context) (string, error) { return work(ctx, decode(m.Args), m.Attempt) })
		task.Return(ctx, result)
		return err
	}
	handle("step", step)
	mux.SetPolicy("step", task.Policy{Durable: true})
	handle("second-step", func(ctx context.Context, m *task.Message) error {
		if _, err := task.Step(ctx, "first", func(context.Context) (int, error) { return 1, nil }); err != nil {
			return err
		}
		return step(ctx, m)
	})
	mux.SetPolicy("second-step", task.Policy{Durable: true})
	handle("step"+task.FailureHookSuffix, func(ctx context.Context, m *task.Message) error {
		_, found, err := task.Recorded[string](ctx, "work")
		if err != nil {
			return err
		}
		if found {
			return decode(m.Args).note("recorded")
		}
		return decode(m.Args).note("not recorded")
	})
	return mux
}

// serveWork sends its status before it has done the work, as PHP does.
func serveWork(w http.ResponseWriter, r *http.Request) {
	var request instance.Request
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	args, _ := json.Marshal(request.Args)
	w.Header().Set("Content-Type", "application/json")
	_ = http.NewResponseController(w).Flush()
	result, err := work(r.Context(), decode(args), request.Attempt)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	fmt.Fprintf(w, "%q", result)
}
