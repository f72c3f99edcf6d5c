package actors

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// TestDueJobsMoveOnlyToIdleInstances lets an instance with one slot schedule jobs that take a minute each.
// A second instance with three slots starts before they are due.
func TestDueJobsMoveOnlyToIdleInstances(t *testing.T) {
	for name, c := range map[string]struct {
		jobs     int
		args     map[string]any
		alone    bool
		before   func(*etaRig)
		moved    int           // jobs that the second instance runs
		last     time.Duration // how late the last job starts
		requeued int
	}{
		"idle":              {jobs: 12, moved: 9, last: 2 * time.Minute},
		"one job too many":  {jobs: 2, moved: 1},
		"no job too many":   {jobs: 1},
		"quorum queue":      {jobs: 12, args: map[string]any{"x-queue-type": "quorum", "x-delivery-limit": 1}, moved: 9, last: 2 * time.Minute},
		"single instance":   {jobs: 4, alone: true, last: 3 * time.Minute},
		"backlog":           {jobs: 3, before: func(r *etaRig) { r.backlog(700) }, last: 2 * time.Minute},
		"backlog that ends": {jobs: 4, before: func(r *etaRig) { r.backlog(130) }, moved: 3, last: 30 * time.Second},
		"length limit":      {jobs: 4, args: map[string]any{"x-max-length": 1}, last: 3 * time.Minute},
		"alarm":             {jobs: 4, before: func(r *etaRig) { r.broker.Block("low on memory") }, last: 3 * time.Minute},
		"refused":           {jobs: 12, before: func(r *etaRig) { r.broker.Refuse(broker.ErrForbidden) }, moved: 9, last: 2 * time.Minute, requeued: 11},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				queue := broker.Queue{Name: "work", Args: c.args, Dead: &broker.Queue{Name: "dead"}}
				first := startScheduling(t, Pool{Queue: queue, High: 1})
				var due time.Time
				for i := range c.jobs {
					due = first.send("slow", fmt.Sprint(i), 10*time.Second)
				}
				synctest.Wait()
				second := startScheduling(t, Pool{Queue: queue, High: 3, Low: 2, Slots: 3}, func(o *Options) {
					if !c.alone {
						o.Dialer = first.broker
					}
				})
				if c.before != nil {
					c.before(first)
				}
				wait(15 * time.Minute)
				first.expectNothingInFlight()
				republished := first.stats().PutOff
				second.expect(second.finish())
				first.expect(first.finish())

				latest := due.Add(c.last + 2*excessRepeatAfter)
				for i := range c.jobs {
					id := fmt.Sprint(i)
					if got := append(first.began[id], second.began[id]...); len(got) != 1 || got[0].Before(due) || got[0].After(latest) {
						t.Errorf("job %s started at %v, want once between %v and %v", id, got, due, latest)
					}
				}
				if requeued := first.broker.Settled(broker.Requeue); len(second.began) != c.moved || requeued != c.requeued {
					t.Errorf("got %d moved and %d requeued jobs, want %d and %d", len(second.began), requeued, c.moved, c.requeued)
				}
				if c.moved == 0 && republished > 0 {
					t.Errorf("got %d republished jobs, want none", republished)
				}
			})
		})
	}
}
