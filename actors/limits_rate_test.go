package actors

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/task"
)

// TestRateLimits: a limited task starts evenly spaced, other tasks pass its backlog, and removing the
// limit lets the rest run.
func TestRateLimits(t *testing.T) {
	for name, p := range map[string]Pool{
		"default":     {Workers: 2, High: 8},
		"no prefetch": {Workers: 1, High: 1},
		"priorities":  {Workers: 2, High: 8, Queue: broker.Queue{Name: "work", Priorities: 5, Dead: &broker.Queue{Name: "dead"}}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var mu sync.Mutex
				starts := map[string][]time.Time{}
				note := func(_ context.Context, m *task.Message) error {
					mu.Lock()
					defer mu.Unlock()
					starts[m.Name] = append(starts[m.Name], time.Now())
					return nil
				}
				started := func(name string) []time.Time {
					mu.Lock()
					defer mu.Unlock()
					return starts[name]
				}
				p.Mux = handlers(map[string]task.HandlerFunc{"slow": note, "free": note})
				p.RateLimits = &RateLimits{Name: func(d *broker.Delivery) string { return fmt.Sprint(d.Headers["task"]) }}
				p.RateLimits.Set("slow", 0.1)
				r := start(t, p)
				for i := range 60 {
					name := []string{"slow", "free"}[i/50]
					r.broker.Put("work", broker.Publication{Body: fmt.Appendf(nil, `{"task":%q}`, name), Properties: broker.Properties{Headers: map[string]any{"task": name}}})
				}
				wait(5 * time.Second)
				if slow, free := len(started("slow")), len(started("free")); slow != 1 || free != 10 {
					t.Errorf("got %d limited and %d other tasks started, want 1 and 10", slow, free)
				}
				wait(100 * time.Second)
				slow := started("slow")
				if least := map[bool]int{true: 7, false: 11}[p.High == 1]; len(slow) < least {
					t.Errorf("got %d starts in 105 s, want at least %d", len(slow), least)
				}
				for i := 1; i < len(slow); i++ {
					if gap := slow[i].Sub(slow[i-1]); gap < 10*time.Second {
						t.Errorf("got %v between two starts, want 10s", gap)
					}
				}
				p.RateLimits.Set("slow", 0)
				wait(3 * time.Minute)
				if n := len(started("slow")); n != 50 {
					t.Errorf("got %d starts after the limit was removed, want 50", n)
				}
			})
		})
	}
}

// Jobs that wait for a worker keep their order under a rate limit that they never reach.
func TestARateLimitThatIsNotReachedDefersNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := &RateLimits{Name: func(*broker.Delivery) string { return "nap" }}
		limits.Set("nap", 100)
		r := start(t, Pool{Workers: 2, High: 8, Mux: naps(2 * time.Second), RateLimits: limits})
		r.put(100, "nap")
		r.until("all are done", func() bool { return r.stats().Acked == 100 })
		if n := r.stats().PutOff; n != 0 {
			t.Errorf("got %d deferred jobs, want 0", n)
		}
		r.expect(r.finish())
	})
}

func TestAJobThatDoesNotStartSpendsNoPermit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := &RateLimits{Name: func(*broker.Delivery) string { return "fine" }}
		limits.Set("fine", 0.001)
		r := start(t, Pool{Mux: fineTasks(), RateLimits: limits})
		r.broker.Put("work", broker.Publication{Body: []byte("{")})
		r.put(1, "fine")
		wait(time.Second)
		if r.stats().Acked != 1 {
			t.Error("a message that cannot be decoded has used up the rate limit")
		}
		r.expect(r.finish())
	})
}
