package actors

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/internal/taskcontext"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

func TestSignsOfLife(t *testing.T) {
	for _, c := range []struct {
		name    string
		timeout time.Duration
		sign    func(context.Context)
		until   time.Duration // the last sign of life
	}{
		{"none", 0, func(context.Context) {}, 0},
		{"the pool's timeout", time.Hour, func(context.Context) {}, time.Hour},
		{"the task's own limit", 0, func(ctx context.Context) {
			ctx.Value(taskcontext.StepsKey{}).(process.LimitObserver).Limited(time.Hour)
		}, time.Hour},
		{"progress", 0, func(ctx context.Context) {
			for i := range 10 {
				wait(30 * time.Second)
				task.Progress(ctx, float64(i), "")
			}
		}, 5 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			release, began := make(chan struct{}), time.Now()
			mux := handlers(map[string]task.HandlerFunc{"t": func(ctx context.Context, _ *task.Message) error {
				c.sign(ctx)
				<-release
				return nil
			}})
			r := start(t, Pool{Timeout: c.timeout, AbandonAfter: time.Hour, Mux: mux}, func(o *Options) { o.AckTimeout = -1 })
			r.put(1, "t")
			wait(c.until + 59*time.Second)
			if n, _ := r.system.Overdue("work", time.Minute); n != 0 {
				t.Errorf("%s: got %d overdue tasks within a minute of the last sign of life, want 0", c.name, n)
			}
			if got := r.system.AliveUntil("work"); got.IsZero() != (c.until == 0) || c.until > 0 && got.Sub(began).Round(time.Second) != c.until {
				t.Errorf("%s: got alive until %v, want %v after the start", c.name, got, c.until)
			}
			wait(2 * time.Second)
			if n, oldest := r.system.Overdue("work", time.Minute); n != 1 || oldest.Name != "t" {
				t.Errorf("%s: got %d overdue tasks after a minute without a sign of life, want 1", c.name, n)
			}
			close(release)
			r.until("it is done", func() bool { return r.broker.Acked() == 1 })
			r.expect(r.finish())
		})
	}
}

func TestOutcomesSinceTheLastSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux := handlers(map[string]task.HandlerFunc{
			"good":   func(context.Context, *task.Message) error { return nil },
			"broken": func(context.Context, *task.Message) error { return task.Discard(errors.New("refused")) },
			"later":  func(context.Context, *task.Message) error { return task.Retry(errors.New("503"), time.Hour) },
			"own": func(ctx context.Context, _ *task.Message) error {
				ctx.Value(taskcontext.StepsKey{}).(process.RetryObserver).Retried(&process.TaskError{Kind: kindSnooze, Message: "rate limit"}, time.Hour)
				return nil
			},
		})
		r := start(t, Pool{Mux: mux})
		after := func(name string) Outcomes {
			r.put(1, name)
			wait(time.Second)
			return r.stats().Outcomes
		}
		if o := after("later"); o.SnoozedInARow != 1 || o.LastSnooze != "503" || o.Failed != 0 {
			t.Errorf("after a snooze: got %+v, want 1 snooze and no failure", o)
		}
		if o := after("own"); o.SnoozedInARow != 2 || o.Failed != 0 || o.Succeeded != 0 {
			t.Errorf("after a snooze that the worker has published: got %+v, want 2 snoozes and no failure", o)
		}
		failed := time.Now()
		after("broken")
		if o := after("good"); o.SnoozedInARow != 0 || o.FailedInARow != 0 || !o.TaskFailingSince.Equal(failed) {
			t.Errorf("after a success of another task: got %+v, want only the broken task to be failing", o)
		}
		r.expect(r.finish())
	})
}
