package task

import (
	"context"

	"github.com/magne-actors/magne-actors/internal/taskcontext"
)

// Progress reports how far the task that ctx belongs to has got, from 0 to 100 percent. If its pool
// keeps records, the job's status shows the latest report within a second. Otherwise Progress does
// nothing. It does not wait for the database, so it may be called often. The message is cut at 1,024 bytes.
func Progress(ctx context.Context, percent float64, message string) {
	if r, ok := ctx.Value(taskcontext.ProgressKey{}).(taskcontext.ProgressReporter); ok {
		r.Progress(percent, message)
	}
}
