package child

import (
	"context"
	"testing"
)

// A program with its own signal handler cancels the context when the supervisor sends SIGTERM after a drain.
func TestPlainCancellationIsAShutdownOnlyAfterADrain(t *testing.T) {
	for _, drained := range []bool{false, true} {
		if got := causeForTasks(context.Canceled, drained).Unwrap(); (got != nil) != drained {
			t.Errorf("drained %v: got the cause %v", drained, got)
		}
	}
}
