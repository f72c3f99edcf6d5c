package supervisor

import (
	"sync"
	"testing"
	"testing/synctest"
)

func TestDispatcherKeepsABoundedNumberOfGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDispatcher()
		var running sync.WaitGroup
		release := make(chan struct{})
		const n = 3 * maxIdle // all run concurrently, so none may wait for another's goroutine
		running.Add(n)
		for range n {
			d.Schedule(func() { running.Done(); <-release })
		}
		running.Wait()
		close(release)
		synctest.Wait()
		if got := d.idle.Load(); got != maxIdle {
			t.Errorf("parked: got %d, want %d", got, maxIdle)
		}
		d.close()
		synctest.Wait()
		if got := d.idle.Load(); got != 0 {
			t.Errorf("parked after close: got %d, want 0", got)
		}
		done := make(chan struct{})
		d.Schedule(func() { close(done) })
		<-done // Schedule still works after close; synctest fails if an idle goroutine remains
	})
}
