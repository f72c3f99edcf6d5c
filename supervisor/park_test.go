package supervisor_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/supervisor"
)

// dependency is something that the children of a supervisor need in order to start.
type dependency struct {
	err    atomic.Pointer[error] // nil while it is available
	starts atomic.Int64
}

// supervisor returns a supervisor with ParkAndRetry and three children that need d.
func (d *dependency) supervisor(tr *tree, strategy supervisor.Strategy) supervisor.Child {
	child := func(n int) supervisor.Child {
		return supervisor.Child{ID: "w" + strconv.Itoa(n), Producer: supervisor.ServiceWithReady(nil, func(ctx context.Context, ready func()) error {
			d.starts.Add(1)
			pass(time.Second)
			if err := d.err.Load(); err != nil {
				return *err
			}
			ready()
			<-ctx.Done()
			return nil
		})}
	}
	c := supervisor.Child{
		ID: "s", Parked: func(parked bool) { tr.note("parked %t", parked) },
		Supervisor: &supervisor.Spec{
			Strategy: strategy, Intensity: 2, Period: time.Minute, OnExhausted: supervisor.ParkAndRetry,
			Backoff: supervisor.Backoff{Initial: time.Millisecond, Max: 29 * time.Second},
		},
	}
	if strategy == supervisor.Dynamic {
		c.Template, c.Size = child, 3
	} else {
		c.Children = []supervisor.Child{child(1), child(2), child(3)}
	}
	return c
}

func TestAParkedSupervisorRetriesOneChild(t *testing.T) {
	for _, strategy := range []supervisor.Strategy{supervisor.Dynamic, supervisor.OneForOne, supervisor.OneForAll, supervisor.RestForOne} {
		inBubble(t, func(tr *tree) {
			var d dependency
			d.err.Store(&errBoom)
			got := tr.run(supervisor.Spec{Intensity: -1}, d.supervisor(tr, strategy), tr.child("a"))
			pass(10 * time.Second)
			want(t, slices.Sorted(slices.Values(append(got, tr.rest()...))), "+a, parked true")
			before := d.starts.Load()
			for range 600 {
				pass(time.Second / 2)
				if n := tr.node("s"); n.State != "failed" || n.Detail != "parked" || n.Until == nil {
					t.Fatalf("%v: got %s %q until %v, want parked with the time of the retry", strategy, n.State, n.Detail, n.Until)
				}
			}
			if got := d.starts.Load() - before; got != 10 {
				t.Errorf("%v: got %d starts in 5 minutes, want 10", strategy, got)
			}
			if err := tr.sys.Restart(tr.t.Context(), "w1"); !errors.Is(err, supervisor.ErrNotRunning) {
				t.Errorf("%v: restart of a child: got %v, want ErrNotRunning", strategy, err)
			}
			d.err.Store(nil)
			pass(35 * time.Second)
			want(t, tr.rest(), "parked false")
			for _, id := range []string{"s", "w1", "w2", "w3"} {
				if got := tr.state(id); got != "up" {
					t.Errorf("%v: %s is %s, want up", strategy, id, got)
				}
			}
		})
	}
}

func TestAParkedSupervisorDoesNotRetryAFatalError(t *testing.T) {
	inBubble(t, func(tr *tree) {
		var d dependency
		d.err.Store(&errBoom)
		tr.run(supervisor.Spec{Intensity: -1}, d.supervisor(tr, supervisor.Dynamic))
		pass(10 * time.Second)
		d.err.Store(new(supervisor.Fatal(errBoom)))
		before := d.starts.Load()
		pass(time.Hour)
		if n := tr.node("s"); n.Detail != "parked" || n.Until != nil || d.starts.Load() != before+1 {
			t.Errorf("got %q until %v after %d starts, want parked for good after 1", n.Detail, n.Until, d.starts.Load()-before)
		}
	})
}

func TestAnOperatorNeedNotWaitForTheRetry(t *testing.T) {
	inBubble(t, func(tr *tree) {
		var d dependency
		d.err.Store(&errBoom)
		tr.run(supervisor.Spec{Intensity: -1}, d.supervisor(tr, supervisor.Dynamic))
		pass(10 * time.Second)
		d.err.Store(nil)
		ok(t, tr.sys.Restart(tr.t.Context(), "s"))
		pass(4 * time.Second)
		if s, w := tr.state("s"), tr.state("w3"); s != "up" || w != "up" {
			t.Errorf("got s %s and w3 %s, want both up", s, w)
		}
	})
}
