package amqp_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
)

func withTwoAdmins(t *testing.T, test func(t *testing.T, a, other *amqp.Admin)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b, err := embedded.Open(embedded.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = b.Close()
			<-time.After(time.Minute) // for the timers of closed connections
		})
		test(t, admin(t, amqp.Local(b.Dial)), admin(t, amqp.Local(b.Dial)))
	})
}

func expectLock(ctx context.Context, t *testing.T, a *amqp.Admin, queue string, want error) (unlock func()) {
	t.Helper()
	unlock, err := a.Lock(ctx, queue)
	if !errors.Is(err, want) {
		t.Errorf("lock %s: got %v, want %v", queue, err, want)
	}
	return unlock
}

func TestUnlockWorksAfterTheContextHasEnded(t *testing.T) {
	withTwoAdmins(t, func(t *testing.T, a, other *amqp.Admin) {
		ctx, cancel := context.WithCancel(t.Context())
		unlock := expectLock(ctx, t, a, "q", nil)
		cancel()
		unlock()
		expectLock(t.Context(), t, other, "q", nil)
		expectLock(t.Context(), t, a, "q", amqp.ErrLocked)
	})
}

func TestASecondUnlockLeavesALaterLock(t *testing.T) {
	withTwoAdmins(t, func(t *testing.T, a, other *amqp.Admin) {
		unlock := expectLock(t.Context(), t, a, "q", nil)
		unlock()
		expectLock(t.Context(), t, a, "q", nil)
		unlock()
		expectLock(t.Context(), t, other, "q", amqp.ErrLocked)
	})
}

func TestLockFailsWithoutAConnection(t *testing.T) {
	withTwoAdmins(t, func(t *testing.T, a, _ *amqp.Admin) {
		a.Close(t.Context())
		expectLock(t.Context(), t, a, "q", amqp.ErrLost)
	})
}

// Each Taking of an Admin may be closed by its own goroutine.
func TestLocksCanBeReleasedConcurrently(t *testing.T) {
	withTwoAdmins(t, func(t *testing.T, a, other *amqp.Admin) {
		first := expectLock(t.Context(), t, a, "first", nil)
		second := expectLock(t.Context(), t, a, "second", nil)
		var releasing sync.WaitGroup
		releasing.Go(first)
		releasing.Go(second)
		releasing.Wait()
		expectLock(t.Context(), t, other, "first", nil)
		expectLock(t.Context(), t, other, "second", nil)
	})
}
