package web

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/supervisor"
)

func neverReplies(ctx context.Context) (*fleet.Replies, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// fleetPage is the page of a calm instance in a fleet of three, none of which is silent.
func fleetPage(t *testing.T, trees func(context.Context) (*fleet.Replies, error)) *Page {
	s := calmShop()
	f := s.fleet()
	f.Instances[2].Silent = time.Time{}
	s.Options.Source.Fleet, s.Options.Trees = func() *fleet.Status { return f }, trees
	return s.page(t)
}

func TestFleetShowsTheHealthOfEachInstance(t *testing.T) {
	up := &supervisor.Node{State: "up"}
	warned := &supervisor.Node{State: "up", Warnings: []supervisor.Warning{{Kind: "tasks_failing", Name: "mail", Cause: "The cause.", Remedy: "The remedy."}}}
	degraded := &supervisor.Node{State: "up", Children: []*supervisor.Node{{ID: "mail/1", State: "backoff", LastError: "exit status 3"}}}
	refused := replies(up, up, up)
	refused.Answers[2].Error = "add it to fleet.operators"
	for name, c := range map[string]struct {
		replies *fleet.Replies
		err     error
		wants   []string
	}{
		"healthy": {replies: replies(up, up, up), wants: []string{"All 3 instances are healthy", "mq-worker-2 process 848, this instance Healthy."}},
		"unhealthy": {replies: replies(warned, up, degraded), wants: []string{
			"2 of 3 instances need attention", "leader 1 warning. Pool mail: jobs failing. The cause. The remedy.", "Degraded. mail/1 is backoff: exit status 3",
		}},
		"own schedule": {replies: replies(up, &supervisor.Node{State: "up", Warnings: []supervisor.Warning{{Kind: "schedule_missed"}}}, up), wants: []string{
			"1 of 3 instances needs attention", "1 warning is shown at the top of this view.",
		}},
		"no reply":  {replies: replies(up, up), wants: []string{"The fleet has 3 instances", "Health unknown. It did not reply"}},
		"refused":   {replies: refused, wants: []string{"The fleet has 3 instances", "Health unknown. Add it to fleet.operators."}},
		"no broker": {err: errors.New("connection refused"), wants: []string{"The fleet has 3 instances", "could not be asked: connection refused."}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := fleetPage(t, func(context.Context) (*fleet.Replies, error) { return c.replies, c.err })
				text(p, "fleet")
				synctest.Wait()
				instance.Contains(t, text(p, "fleet"), c.wants...)
			})
		})
	}
}

func TestFleetViewDoesNotWaitForOtherInstances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := fleetPage(t, neverReplies), time.Now()
		instance.Contains(t, text(p, "fleet"), "The fleet has 3 instances", "Checking…")
		if waited := time.Since(began); waited > 0 {
			t.Errorf("got a wait of %v, want none", waited)
		}
	})
}

func TestFleetIsAskedOnlyWhileItsViewIsOpen(t *testing.T) {
	up := &supervisor.Node{State: "up"}
	for refusal, want := range map[string]int64{"": 6, "not an operator": 1} {
		synctest.Test(t, func(t *testing.T) {
			var asked atomic.Int64
			p := fleetPage(t, func(context.Context) (*fleet.Replies, error) {
				asked.Add(1)
				r := replies(up, up, up)
				r.Answers[0].Error = refusal
				return r, nil
			})
			for _, view := range []string{"", "fleet"} {
				for range 29 {
					text(p, view)
					<-time.After(2 * time.Second)
				}
			}
			if got := asked.Load(); got != want {
				t.Errorf("refusal %q: got %d requests in a minute, want %d", refusal, got, want)
			}
			<-time.After(time.Hour)
			if got := asked.Load(); got > want+1 {
				t.Errorf("refusal %q: got %d requests after the view was closed, want at most 1", refusal, got-want)
			}
			if p.peers.last.Load() == nil || p.peers.recent() != nil {
				t.Errorf("refusal %q: got a report that is an hour old, want none", refusal)
			}
		})
	}
}
