package testenv

import (
	"testing"
	"time"
)

const (
	// Timeout is how long a test waits for a condition before it fails. It is long enough for a busy
	// machine, and a passing test never reaches it.
	Timeout = time.Minute

	// CommandTimeout is how long instance.Command waits. Declaring all delay queues on a busy RabbitMQ
	// can take minutes. Such a command also needs a longer --timeout than its default.
	CommandTimeout = 10 * time.Minute

	// PollInterval is the usual time between two checks of a condition.
	PollInterval = 20 * time.Millisecond
)

// Condition reports whether a wait is over. The second form also returns what it saw, for the
// failure message.
type Condition interface {
	func() bool | func() (ok bool, seen any)
}

// Eventually blocks until the condition holds, and fails the test after [Timeout]. It spends at most
// a third of the time in the condition, because many conditions run a command and would otherwise
// take CPU time from the program under test.
func Eventually[C Condition](t testing.TB, what string, condition C) {
	t.Helper()
	deadline := time.Now().Add(Timeout)
	for pause := time.Millisecond; ; pause = min(2*pause, PollInterval) {
		begin := time.Now()
		ok, seen := evaluate(condition)
		switch {
		case ok:
			return
		case begin.Before(deadline):
			<-time.After(max(pause, 2*time.Since(begin)))
		case seen == nil:
			t.Fatalf("timed out after %v waiting for: %s", Timeout, what)
		default:
			t.Fatalf("timed out after %v waiting for: %s\nlast seen: %v", Timeout, what, seen)
		}
	}
}

func evaluate(condition any) (ok bool, seen any) {
	if plain, is := condition.(func() bool); is {
		return plain(), nil
	}
	return condition.(func() (bool, any))()
}
