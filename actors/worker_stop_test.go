package actors

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/internal/stop"
	"github.com/magne-actors/magne-actors/task"
)

func TestTaskThatReturnsNilAtAShutdownIsNotDone(t *testing.T) {
	for queue, acksEarly := range map[string]bool{"work": false, "dead": true} {
		synctest.Test(t, func(t *testing.T) {
			r := start(t, Pool{Mux: handlers(map[string]task.HandlerFunc{"copy": func(ctx context.Context, _ *task.Message) error {
				if acksEarly {
					task.Settle(ctx)
				}
				if _, err := task.Send(ctx, task.Job{Name: "delete"}); err != nil {
					t.Error(err)
				}
				<-ctx.Done()
				return nil
			}})})
			r.put(1, "copy")
			wait(time.Second)
			r.expect(r.finish())
			left := r.broker.Ready(queue)
			if len(left) != 1 || left[0].Type == "delete" || r.broker.Len("work")+r.broker.Len("dead") != 1 {
				t.Errorf("got %+v in the queue %s, want the job and no child job", left, queue)
			}
		})
	}
}

// The handler returns what package process does if a worker has stopped a task by itself.
func TestTaskThatItsWorkerHasStoppedUsesNoAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int64
		r := start(t, Pool{Retry: Retry{MaxAttempts: 1}, Mux: counted(time.Second, &runs, func(*task.Message) error {
			if runs.Load() == 1 {
				return stop.ErrInterrupted
			}
			return nil
		})})
		r.send(1)
		r.quiet()
		if dead := r.broker.Len("dead"); runs.Load() != 2 || dead != 0 {
			t.Errorf("got %d runs and %d dead letters, want 2 and 0", runs.Load(), dead)
		}
		r.expect(r.finish())
	})
}

func TestTaskThatAlwaysStopsItsWorkerBecomesADeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int64
		r := start(t, Pool{Retry: Retry{MaxAttempts: 2}, Mux: counted(time.Second, &runs, func(*task.Message) error { return stop.ErrInterrupted })})
		r.send(1)
		wait(time.Minute)
		if dead := r.broker.Len("dead"); runs.Load() != maxStopsByWorker+2 || dead != 1 {
			t.Errorf("got %d runs and %d dead letters, want %d and 1", runs.Load(), dead, maxStopsByWorker+2)
		}
		r.expect(r.finish())
	})
}

func TestJobThatItsWorkerHasStoppedKeepsItsPlaceInTheOrder(t *testing.T) {
	if v := (disposition{action: retryIt, uncounted: true, interruptions: 1}); !v.isInterruption() {
		t.Error("got an ordinary retry, which the later jobs of its key would overtake")
	}
}
