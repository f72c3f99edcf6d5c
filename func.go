package magne

import (
	"context"
	"encoding/json"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/task"
)

// Func is a [Job] that has a result, for which [Func.Call] waits.
type Func[A, R any] struct {
	Name  string // the task name
	Queue string // default: Name

	Priorities          uint8         // see Job.Priorities
	MaxBody             int           // see Job.MaxBody
	Concurrency         int           // see Job.Concurrency
	Timeout             time.Duration // see Job.Timeout
	IgnoreUnknownFields bool          // see Job.IgnoreUnknownFields
	Unique              actors.Key    // see Job.Unique

	Durable      bool // see Job.Durable
	RecordQueued bool // see Job.RecordQueued

	Retry             *task.RetryPolicy // see Job.Retry
	RateLimit         string            // see Job.RateLimit
	Burst, MaxRunning int
	Per               actors.Key
}

func (f Func[A, R]) role() role { return Job[A](f).role() }

// Do registers do as the handler of these jobs, like [Job.Do]. The result is sent as JSON.
func (f Func[A, R]) Do(do func(context.Context, A) (R, error)) Role {
	r := f.role()
	r.handler = task.FuncResult(do)
	r.checkKeys = Job[A](f).checkKeys
	return r
}

// OnFailure registers the failure hook of these jobs; see [Job.OnFailure].
func (f Func[A, R]) OnFailure(hook func(context.Context, A, task.Failure) error) Role {
	return Job[A](f).OnFailure(hook)
}

// Send sends a job without waiting for its result; see [Job.Send].
func (f Func[A, R]) Send(ctx context.Context, to Sender, a A, opts ...Option) (id string, err error) {
	return Job[A](f).Send(ctx, to, a, opts...)
}

// Caller sends a job and waits for its result. [*Runtime], [*publisher.Publisher] and
// magnetest.Recorder implement it.
type Caller interface {
	Call(ctx context.Context, queue string, m *task.Message, opts ...publisher.TaskOption) (json.RawMessage, error)
}

// Call sends a job and waits for its result until ctx ends. If the job ends without a result, the
// error is a [*publisher.TaskError]; see [publisher.Publisher.Call] for the other errors.
func (f Func[A, R]) Call(ctx context.Context, to Caller, a A, opts ...Option) (result R, err error) {
	return f.With(a, opts...).Call(ctx, to)
}

// With binds arguments to the job for use in a [Chain]; see [Job.With].
func (f Func[A, R]) With(a A, opts ...Option) Chain[R] { return Chain[R](Job[A](f).With(a, opts...)) }
