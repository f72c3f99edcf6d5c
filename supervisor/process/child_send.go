package process

import (
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/task"
)

// takeJob passes the child job in a send frame to the context of the task that sent it. It runs on
// the reader goroutine, so that decoding a large job does not delay the actor, and so that the job is
// registered before the task's reply is handled.
func (c *child) takeJob(f *mwp.Frame) {
	t := c.tasks.find(f.ID)
	err := task.ErrNotRunning
	if t != nil {
		var j task.Job
		if err = j.UnmarshalJSON(f.Body); err == nil {
			_, err = task.Send(t.ctx, j)
		}
	}
	f.Body = nil
	if errors.Is(err, task.ErrNotRunning) {
		c.log.Error("dropped a child job, because it was sent after its task had ended", "pid", c.lines.pid.Load())
	}
	if t != nil && err != nil {
		// The protocol cannot report this error to the worker, so fail the task when it ends.
		why := c.redact.text(fmt.Sprintf("the task has succeeded, but none of its jobs is sent: %v", err))
		t.unsendable.CompareAndSwap(nil, &TaskError{Kind: task.KindUnsent, Message: why})
	}
}

// succeeded returns the result of Run for a task that the worker reported as successful. That is an
// error if one of its child jobs could not be sent.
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

// LimitObserver may be implemented by the context of a task.
//
// It is for internal use, and may change in any release.
type LimitObserver interface {
	// Limited is called when the worker declares the task's own time limit, counted from now. It must
	// not block.
	Limited(limit time.Duration)
}

// RetryObserver may be implemented by the context of a task. Celery and Dramatiq publish their
// own retries, so the message of such a failed attempt is done, and Run returns nil for it.
//
// It is for internal use, and may change in any release.
type RetryObserver interface {
	// Retried is called before Run returns, with the error and the delay of the retry.
	Retried(err error, after time.Duration)
}
