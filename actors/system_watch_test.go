package actors

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// A watcher gets the events from its start until it stops. The permanent observer still gets all events.
func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all, some, other atomic.Int64
		r := start(t, Pool{Mux: handlers(map[string]task.HandlerFunc{"nap": sleeper(0)})}, func(o *Options) {
			o.Observe = func(supervisor.Event) { all.Add(1) }
		})
		before := all.Load()
		stop := r.system.Watch(func(supervisor.Event) { some.Add(1) })
		r.system.Watch(func(supervisor.Event) { other.Add(1) })
		if err := r.system.Restart(t.Context(), "work/1"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		heard := some.Load()
		if heard == 0 || heard != all.Load()-before || heard != other.Load() {
			t.Errorf("heard of %d, want all %d since", heard, all.Load()-before)
		}
		stop()
		if err := r.finish(); err != nil {
			t.Error(err)
		}
		if some.Load() != heard || other.Load() != all.Load()-before {
			t.Errorf("heard of %d after the end, and the other of %d", some.Load()-heard, other.Load())
		}
	})
}
