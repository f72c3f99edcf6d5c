package instance

import (
	"testing"
	"time"
)

const (
	Patience = 60 * time.Second      // how long a test waits for a condition before it fails
	Interval = 20 * time.Millisecond // minimum time between two polls
)

// Eventually polls check until it returns true. After Patience it fails the test with the last value
// that check saw. It spends at most a third of the time in check, because most checks run a command
// and would otherwise take CPU from the program under test.
func Eventually(t testing.TB, what string, check func() (ok bool, seen any)) {
	t.Helper()
	deadline := time.NewTimer(Patience)
	defer deadline.Stop()
	for {
		begin := time.Now()
		ok, seen := check()
		if ok {
			return
		}
		select {
		case <-time.After(max(Interval, 2*time.Since(begin))):
		case <-deadline.C:
			t.Fatalf("timed out after %v waiting for: %s\nlast seen: %v", Patience, what, seen)
		}
	}
}
