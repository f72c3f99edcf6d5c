package magne

import (
	"context"
	"encoding/json"

	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/task"
)

// Func is a [Job] that has a result, for which [Func.Call] waits.
type Func[A, R any] struct {
	Name  string // of the task
	Queue string // default: Name

	Priorities uint8 // as of a Job
}

func (f Func[A, R]) role() role { return Job[A](f).role() }

// Do has do run the jobs, as [Job.Do]. The result travels as JSON.
func (f Func[A, R]) Do(do func(context.Context, A) (R, error)) Role {
	r := f.role()
	r.handler = task.FuncResult(do)
	return r
}

// Send is [Job.Send], for who does not want the result.
func (f Func[A, R]) Send(ctx context.Context, to Sender, a A, opts ...Option) (id string, err error) {
	return Job[A](f).Send(ctx, to, a, opts...)
}

// Caller has a task run and returns its result: a [*Runtime] or a [*publisher.Publisher].
type Caller interface {
	Call(ctx context.Context, queue string, m *task.Message, opts ...publisher.TaskOption) (json.RawMessage, error)
}

// Call sends a job and waits for its result until ctx ends. The error is a
// [*publisher.TaskError] if the job has none; see [publisher.Publisher.Call] for others.
func (f Func[A, R]) Call(ctx context.Context, to Caller, a A, opts ...Option) (result R, err error) {
	return f.With(a, opts...).Call(ctx, to)
}

// With is [Job.With].
func (f Func[A, R]) With(a A, opts ...Option) Chain[R] { return Chain[R](Job[A](f).With(a, opts...)) }
