package actors

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// early is a pool whose task has its message acked, and then waits to be told how it ends.
func early(t *testing.T, pool Pool) (r *rig, ends chan error, runs *atomic.Int64) {
	t.Helper()
	ends, runs = make(chan error), new(atomic.Int64)
	pool.Mux = handlers(map[string]task.HandlerFunc{"once": func(ctx context.Context, _ *task.Message) error {
		runs.Add(1)
		task.Settle(ctx)
		task.Settle(ctx)
		select {
		case err := <-ends:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}})
	r = start(t, pool)
	r.put(1, "once")
	synctest.Wait()
	if r.broker.Acked() != 1 || r.broker.Unsettled() != 0 || r.stats().Acked != 0 || r.stats().Orphans != 0 {
		t.Errorf("while the task runs: %d acked, %d unsettled; %+v", r.broker.Acked(), r.broker.Unsettled(), r.stats())
	}
	return r, ends, runs
}

// A task that acks its message early runs once, whatever its outcome. If it does not succeed, it becomes a
// dead letter.
func TestSettledEarly(t *testing.T) {
	for name, tt := range map[string]struct {
		end    error
		reason string
	}{
		"done":     {nil, ""},
		"failed":   {errors.New("no good"), reasonMaxAttempts},
		"given up": {task.Discard(errors.New("no use")), reasonDiscarded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, ends, runs := early(t, Pool{Retry: Retry{MaxAttempts: 5}})
				ends <- tt.end
				synctest.Wait()
				s, dead := r.stats(), r.broker.Ready("dead")
				if tt.reason == "" {
					if s.Acked != 1 || len(dead) != 0 {
						t.Errorf("%d dead letters; %+v", len(dead), s)
					}
				} else if s.DeadLettered != 1 || s.Acked != 0 || len(dead) != 1 || dead[0].Headers[job.HeaderReason] != tt.reason {
					t.Errorf("dead letters %v; %+v", dead, s)
				}
				if err := r.finish(); err != nil || runs.Load() != 1 {
					t.Errorf("%v after %d runs", err, runs.Load())
				}
			})
		})
	}
}

func TestATaskThatAckedEarlyCanStillAskForARetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, ends, runs := early(t, Pool{})
		ends <- task.Retry(nil, time.Second)
		r.until("it runs again", func() bool { return runs.Load() == 2 })
		ends <- nil
		synctest.Wait()
		if s := r.stats(); s.Acked != 1 || s.Retried != 1 || s.DeadLettered != 0 {
			t.Errorf("%+v", s)
		}
		r.expect(r.finish())
	})
}

// A lost connection does not affect a task that has acked early, even if it ends as a dead letter.
func TestSettledEarlyOutlivesItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, ends, runs := early(t, Pool{Retry: Retry{MaxAttempts: 5}})
		r.broker.CutSessions()
		wait(time.Minute)
		ends <- errors.New("no good")
		r.until("it is a dead letter", func() bool { return len(r.broker.Ready("dead")) == 1 })
		if s := r.stats(); runs.Load() != 1 || s.DeadLettered != 1 || s.Orphans != 0 || s.ResultAfterLoss != 0 {
			t.Errorf("%d runs; %+v", runs.Load(), s)
		}
		r.expect(r.finish())
	})
}

// The connection is lost before the ack, and the task ends before the redelivery. The redelivery must not run.
func TestSettledEarlyWithoutADelivery(t *testing.T) {
	for name, end := range map[string]error{"done": nil, "failed": errors.New("no good")} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var runs int
				begin := make(chan struct{})
				r := start(t, Pool{Codec: codec.Celery{App: true}, Mux: handlers(map[string]task.HandlerFunc{"once": func(ctx context.Context, _ *task.Message) error {
					runs++
					<-begin
					task.Settle(ctx)
					return end
				}})})
				r.broker.Put("work", broker.Publication{Properties: broker.Properties{Headers: map[string]any{"task": "once", "id": "a"}}})
				synctest.Wait()
				r.broker.CutSessions()
				close(begin)
				r.until("its message is gone", func() bool { return r.broker.Acked() >= 1 && r.broker.Unsettled() == 0 && r.broker.Len("work") == 0 })
				wait(time.Minute)
				if s := r.stats(); runs != 1 || s.Acked+s.DeadLettered != 1 {
					t.Errorf("%d runs; %+v", runs, s)
				}
				r.expect(r.finish())
			})
		})
	}
}

// A job that a shutdown interrupts becomes a dead letter, because the broker no longer has its message.
func TestSettledEarlyAndStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _, runs := early(t, Pool{})
		r.expect(r.finish())
		if dead := r.broker.Ready("dead"); len(dead) != 1 || runs.Load() != 1 {
			t.Errorf("%d dead letters after %d runs", len(dead), runs.Load())
		}
	})
}

// If the worker of a cancelled task had to be killed, the next worker is told, and records the outcome in the
// task's framework.
func TestSettledEarlyAndRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen []any // how many workers had died while running the job
		r := start(t, Pool{Codec: codec.Celery{App: true}, Mux: handlers(map[string]task.HandlerFunc{"deaf": func(ctx context.Context, m *task.Message) error {
			if seen = append(seen, m.Published.Headers[job.HeaderLost]); len(seen) > 1 {
				return nil
			}
			task.Settle(ctx)
			<-ctx.Done()
			return &process.LostError{Why: process.WhyOperator}
		}})})
		r.broker.Put("work", broker.Publication{Properties: broker.Properties{Headers: map[string]any{"task": "deaf", "id": "a"}}})
		synctest.Wait()
		if n, err := r.system.Cancel(t.Context(), "a"); n != 1 || err != nil {
			t.Error(n, err)
		}
		r.until("the next worker has heard of it", func() bool { return r.stats().Acked == 1 })
		if dead := r.broker.Ready("dead"); len(dead) != 0 || len(seen) != 2 || seen[1] != int64(1) {
			t.Errorf("dead letters %v; deaths before each run: %v", dead, seen)
		}
		r.expect(r.finish())
	})
}

// TestNotBefore: a message that says when its task may begin waits for that without using up
// an attempt.
func TestNotBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := make(chan *task.Message, 1)
		r := start(t, Pool{Codec: codec.Dramatiq{}, High: 100, Mux: handlers(map[string]task.HandlerFunc{
			"later": func(_ context.Context, m *task.Message) error { began <- m; return nil },
		})})
		due := time.Now().Add(3 * time.Second)
		r.broker.Put("work", broker.Publication{Body: fmt.Appendf(nil, `{"actor_name":"later","options":{"eta":%d}}`, due.UnixMilli())})
		m := <-began
		if late := time.Since(due); late < 0 || late > time.Second || m.Attempt != 1 {
			t.Errorf("attempt %d began %v after it was due", m.Attempt, late)
		}
		r.expect(r.finish())
	})
}

// TestForward: a pool that runs nothing sends its messages to another queue when they are due.
func TestForward(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Codec: codec.Dramatiq{}, High: 100, Forward: "ready"})
		due := time.Now().Add(3 * time.Second)
		for _, eta := range []time.Time{due, time.Now()} {
			r.broker.Put("work", broker.Publication{Body: fmt.Appendf(nil, `{"actor_name":"x","options":{"eta":%d}}`, eta.UnixMilli())})
		}
		synctest.Wait()
		if n := r.broker.Len("ready"); n != 1 {
			t.Errorf("%d messages are there at once, want the one that is due", n)
		}
		r.until("the other one is there", func() bool { return r.broker.Len("ready") == 2 })
		if time.Now().Before(due) {
			t.Error("it came too early")
		}
		for _, m := range r.broker.Ready("ready") {
			if m.Headers[job.HeaderAttempt] != int64(1) || m.Headers[job.HeaderError] != nil {
				t.Errorf("headers %v", m.Headers)
			}
		}
		r.expect(r.finish())
	})
}
