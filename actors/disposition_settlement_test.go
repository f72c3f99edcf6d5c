package actors

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/taskcontext"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

type unconfirmedError struct{}

func (unconfirmedError) Error() string     { return "no confirm" }
func (unconfirmedError) Unconfirmed() bool { return true }

// TestSettlement runs a task that takes 10 s and has one attempt. Its first run ends as the case says,
// and a second run succeeds.
func TestSettlement(t *testing.T) {
	failed := errors.New("failed")
	type counts struct{ runs, dead, rejected int }
	for name, c := range map[string]struct {
		settlement process.Settlement
		err        error
		outage     time.Duration // from the first second of the task
		want       counts
	}{
		"unconfirmed without an outage":         {process.Unconfirmed, nil, 0, counts{1, 0, 0}},
		"unconfirmed, ends during the outage":   {process.Unconfirmed, nil, 20 * time.Second, counts{2, 0, 0}},
		"unconfirmed, ends after a redelivery":  {process.Unconfirmed, nil, time.Second, counts{2, 0, 0}},
		"publishing fails without an outage":    {0, unconfirmedError{}, 0, counts{1, 1, 0}},
		"publishing fails during the outage":    {0, unconfirmedError{}, 20 * time.Second, counts{2, 0, 0}},
		"publishing fails, job is discarded":    {0, task.Discard(unconfirmedError{}), 20 * time.Second, counts{1, 1, 0}},
		"another failure during the outage":     {0, failed, 20 * time.Second, counts{1, 1, 0}},
		"rejected":                              {process.Reject, failed, 0, counts{1, 0, 1}},
		"rejected when it is redelivered":       {process.Reject, failed, 20 * time.Second, counts{1, 0, 1}},
		"rejected, and kept as our dead letter": {process.Reject, task.Discard(failed), 0, counts{1, 1, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var runs atomic.Int64
				handle := func(ctx context.Context, _ *task.Message) error {
					if runs.Add(1) > 1 {
						return nil
					}
					<-time.After(10 * time.Second)
					ctx.Value(taskcontext.StepsKey{}).(process.SettlementObserver).Settlement(c.settlement)
					return c.err
				}
				r := start(t, Pool{Slots: 2, Retry: Retry{MaxAttempts: 1}, Mux: handlers(map[string]task.HandlerFunc{"send": handle})})
				r.broker.Put("work", broker.Publication{Properties: broker.Properties{MessageID: "1"}, Body: []byte(`{"task":"send"}`)})
				wait(time.Second)
				if c.outage > 0 {
					r.broker.Deny(errors.New("connection refused"))
					r.broker.CutSessions()
					wait(c.outage)
					r.broker.Deny(nil)
				}
				wait(2 * time.Minute)
				r.expect(r.finish())
				if got := (counts{int(runs.Load()), r.broker.Len("dead"), r.broker.Settled(broker.Reject)}); got != c.want || r.broker.Len("work") > 0 {
					t.Errorf("got %+v with %d queued, want %+v", got, r.broker.Len("work"), c.want)
				}
			})
		})
	}
}
