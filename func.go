package magne

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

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
	s, err := Job[A](f).prepare(a, opts)
	if err != nil {
		return result, Job[A](f).unsent(err)
	}
	raw, err := to.Call(ctx, Job[A](f).queue(), &s.message, s.options...)
	if _, unsent := errors.AsType[*publisher.Error](err); unsent {
		return result, Job[A](f).unsent(err)
	}
	if err == nil && len(raw) > 0 {
		err = json.Unmarshal(raw, &result)
	}
	if err != nil {
		return result, fmt.Errorf("magne: call of job %q: %w", f.Name, err)
	}
	return result, nil
}
