package process

import (
	"slices"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/task"
)

// unknownTaskError is a worker's error for a task that it does not define. It matches
// task.ErrUnknown, so the dead letter gets the same reason as in a pool of Go handlers.
type unknownTaskError struct{ *TaskError }

func (e unknownTaskError) Unwrap() []error { return []error{e.TaskError, task.ErrUnknown} }

// isUnknownTask reports whether reply rejects the task c because the worker does not
// define it. defined is the list of tasks in the worker's hello. Comparing with that list needs
// nothing new from the worker.
func isUnknownTask(c *call, reply *mwp.Frame, defined []string) bool {
	if reply.Type != mwp.Error || !reply.Permanent || slices.Contains(defined, c.name) {
		return false
	}
	switch reply.Kind {
	case "UnknownTask", "NotRegistered", "ActorNotFound": // sdk/child, Celery, Dramatiq
		return true
	}
	// The list is optional. And a worker that decodes raw messages itself may find another
	// task name in them than the one in the request.
	return len(defined) > 0 && !c.raw
}

// unknownTask is the error for a reply that isUnknownTask has recognized.
func unknownTask(c *call, reply *mwp.Frame, defined []string) error {
	err := &TaskError{Kind: reply.Kind, Message: reply.Message, Traceback: string(reply.Body)}
	if len(defined) > 0 && !c.raw { // the frameworks give their own advice
		err.Message += " (the worker defines " + clip.List(defined, 10) + ")"
	}
	return task.Discard(unknownTaskError{err})
}
