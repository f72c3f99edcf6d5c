package engine_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
)

// A test with kill -9 cannot show this, because the kernel still writes what was not synced.
func TestAMessageIsConfirmedOnlyAfterTheSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Bool
		synced := make(chan struct{})
		c := connect(t, open(t, engine.Options{Dir: t.TempDir(), Fault: func(op store.Op, _ string) error {
			if op == store.OpSync && slow.Load() {
				<-synced
			}
			return nil
		}}))
		c.declare("q", nil)
		slow.Store(true)
		c.send("", "q", persistent, "a")
		synctest.Wait()
		c.mu.Lock()
		if len(c.confirms) > 0 {
			t.Error("the message was confirmed before the sync")
		}
		c.mu.Unlock()
		close(synced)
		c.confirmed()
	})
}
