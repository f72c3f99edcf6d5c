package task

import (
	"context"

	"github.com/magne-actors/magne-actors/internal/taskcontext"
)

// StopError is the context's cause when a task is cancelled for a reason that does not concern its job,
// such as a shutdown or a restart. The job runs again without using an attempt, even if its handler returns nil.
type StopError string

// Error returns the reason for the stop.
func (s StopError) Error() string { return string(s) }

// Settle acknowledges the message of the task that ctx belongs to before the task has ended. The task
// is then never run again automatically, even after a crash. If it fails, is interrupted or its worker
// dies, its message goes to the dead-letter queue. Call Settle first in tasks for which running twice is
// worse than not finishing. It does not block, and a second call does nothing.
func Settle(ctx context.Context) {
	if s, ok := ctx.Value(taskcontext.SettleKey{}).(taskcontext.Settler); ok {
		s.Settle()
	}
}
