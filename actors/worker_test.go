package actors

import (
	"bytes"
	"context"
	"errors"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/task"
)

// onNewGoroutine reports whether the calling handler runs on another goroutine than the one that
// decoded its task.
func onNewGoroutine() bool { return !bytes.Contains(debug.Stack(), []byte("(*worker).run(")) }

// startWithWaitingTasks starts a pool whose next task is expected to wait. Its handler is f.
func startWithWaitingTasks(t *testing.T, p Pool, f task.HandlerFunc) *rig {
	t.Helper()
	p.Mux = handlers(map[string]task.HandlerFunc{"slow": sleeper(time.Second), "t": f})
	p.Retry.MaxAttempts = 1
	if p.Mode == Coroutine {
		p.Slots = longStreak
	}
	r := start(t, p)
	r.put(longStreak, "slow")
	wait(longStreak*time.Second + time.Second)
	return r
}

func TestOnlyCoroutinesThatAreExpectedToWaitGetANewGoroutine(t *testing.T) {
	for mode, want := range map[Mode][]bool{Coroutine: {true, false}, Thread: {false, false}} {
		synctest.Test(t, func(t *testing.T) {
			got := make(chan bool)
			r := startWithWaitingTasks(t, Pool{Mode: mode}, func(context.Context, *task.Message) error {
				got <- onNewGoroutine()
				return nil
			})
			for i := range want { // the first task is short, so the second is not expected to wait
				r.put(1, "t")
				if moved := <-got; moved != want[i] {
					t.Errorf("mode %v, task %d: new goroutine is %t, want %t", mode, i, moved, want[i])
				}
				synctest.Wait()
			}
			if err := r.finish(); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestEveryEndOfATaskOnANewGoroutineIsSettled(t *testing.T) {
	cancel := func(r *rig) {
		if _, err := r.system.Cancel(r.t.Context(), "0"); err != nil {
			r.t.Error(err)
		}
	}
	pastTimeout := func(*rig) { wait(2 * time.Hour) }
	for name, c := range map[string]struct {
		handle    task.HandlerFunc
		meanwhile func(*rig)
		dead      string // the reason of the dead letter, if there is one
		requeued  int
	}{
		"graceful shutdown": {handle: sleeper(time.Second)},
		"forced shutdown":   {handle: sleeper(time.Hour), requeued: 1},
		"error":             {handle: func(context.Context, *task.Message) error { return errors.New("failed") }, dead: reasonMaxAttempts},
		"panic":             {handle: func(context.Context, *task.Message) error { panic("failed") }, dead: reasonPanic},
		"Goexit":            {handle: func(context.Context, *task.Message) error { runtime.Goexit(); return nil }, dead: reasonMaxAttempts},
		"cancelled":         {handle: sleeper(time.Hour), meanwhile: cancel, dead: reasonCancelled},
		"timeout":           {handle: sleeper(time.Hour), meanwhile: pastTimeout, dead: reasonTimeout},
		"abandoned":         {handle: func(context.Context, *task.Message) error { wait(time.Hour); return nil }, meanwhile: pastTimeout, dead: reasonTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startWithWaitingTasks(t, Pool{Timeout: 10 * time.Minute}, func(ctx context.Context, m *task.Message) error {
					if !onNewGoroutine() {
						t.Error("the handler runs on the goroutine that decoded the task")
					}
					return c.handle(ctx, m)
				})
				r.put(1, "t")
				synctest.Wait()
				if c.meanwhile != nil {
					c.meanwhile(r)
					synctest.Wait()
				}
				if err := r.finish(); err != nil && c.requeued == 0 {
					t.Error(err)
				}
				checkEnd(t, r, c.dead, c.requeued)
			})
		})
	}
}

func checkEnd(t *testing.T, r *rig, dead string, requeued int) {
	t.Helper()
	var got, want []any
	for _, m := range r.broker.Ready("dead") {
		got = append(got, m.Headers["x-reason"])
	}
	if dead != "" {
		want = append(want, dead)
	}
	if n := r.broker.Len("work"); !slices.Equal(got, want) || n != requeued {
		t.Errorf("got the dead letters %v and %d requeued, want %v and %d", got, n, want, requeued)
	}
}

// faultyArgument fails while it is decoded.
type faultyArgument struct{}

func (*faultyArgument) UnmarshalJSON(b []byte) error {
	if string(b) == `"Goexit"` {
		runtime.Goexit()
	}
	panic("failed")
}

func TestATaskIsSettledIfDecodingItsArgumentsDoesNotReturn(t *testing.T) {
	for how, reason := range map[string]string{"panic": reasonPanic, "Goexit": reasonMaxAttempts} {
		synctest.Test(t, func(t *testing.T) {
			mux := task.NewMux()
			mux.Handle("t", task.Func(func(context.Context, faultyArgument) error { return nil }))
			r := start(t, Pool{Mux: mux, Retry: Retry{MaxAttempts: 1}})
			r.broker.Put("work", broker.Publication{Body: []byte(`{"task":"t","args":["` + how + `"]}`)})
			synctest.Wait()
			if err := r.finish(); err != nil {
				t.Error(err)
			}
			checkEnd(t, r, reason, 0)
		})
	}
}

func TestTheTimeoutOfATaskEndsWithIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		contexts := make(chan context.Context, 1)
		r := start(t, Pool{Timeout: time.Hour, Mux: handlers(map[string]task.HandlerFunc{"t": func(ctx context.Context, _ *task.Message) error {
			contexts <- ctx
			return nil
		}})})
		r.put(1, "t")
		synctest.Wait()
		if err := (<-contexts).Err(); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want a cancelled context", err)
		}
		if err := r.finish(); err != nil {
			t.Error(err)
		}
	})
}

func TestOnlyAPlainFirstSuccessSharesItsDisposition(t *testing.T) {
	for name, v := range map[string]disposition{
		"plain":          *firstSuccess,
		"second attempt": {action: ackIt, attempt: 2},
		"expired":        {action: ackIt, attempt: 1, reason: reasonExpired},
		"child jobs":     {action: ackIt, attempt: 1, followUps: new(followUps)},
	} {
		x := new(run)
		x.setDisposition(&v)
		if shared := x.disposition == firstSuccess; shared != (name == "plain") {
			t.Errorf("%s: shared is %t", name, shared)
		}
	}
}
