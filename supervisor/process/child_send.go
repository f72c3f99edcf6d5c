package process

import (
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/task"
)

// takeJob hands the job of a send frame to whoever runs the task. The reader does that, since a
// job may be large, and so it is there before the reply is.
func (c *child) takeJob(f *mwp.Frame) {
	t, err := c.find(f.ID), task.ErrNotRunning
	if t != nil {
		var j task.Job
		if err = j.UnmarshalJSON(f.Body); err == nil {
			_, err = task.Send(t.ctx, j)
		}
	}
	f.Body = nil
	if errors.Is(err, task.ErrNotRunning) {
		c.log.Error("a job is dropped: it was sent after the end of its task", "pid", c.lines.pid.Load())
	}
	if t != nil && err != nil {
		// The worker cannot be told, so its task must not pass for done.
		why := c.redact.text(fmt.Sprintf("the task has succeeded, but none of its jobs is sent: %v", err))
		t.unsendable.CompareAndSwap(nil, &TaskError{Kind: task.KindUnsent, Message: why})
	}
}

// succeeded is the answer to a task that its worker has called done.
func (c *call) succeeded() error {
	if err := c.unsendable.Load(); err != nil {
		return task.Discard(err)
	}
	if r, ok := c.ctx.(RetryObserver); ok && c.result.Kind != "" {
		r.Retried(&TaskError{Kind: c.result.Kind, Message: c.result.Message}, c.result.After)
	}
	c.giveResult()
	return nil
}

// RetryObserver may be implemented by the context of a task. Celery and Dramatiq publish their
// own retries, so the message of such a failed attempt is done, and Run returns nil for it.
type RetryObserver interface {
	// Retried is called before Run returns, with the error and the delay of the retry.
	Retried(err error, after time.Duration)
}
