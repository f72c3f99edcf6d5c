package magnetest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"sync/atomic"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/taskcontext"
	"github.com/magne-actors/magne-actors/task"
)

type stubKey struct{ queue, name string }

// Stub makes r answer calls of f with the result of do. If f is durable, do runs again after each wait
// and each long backoff of a step, as it does in an instance, but no time passes.
func Stub[A, R any](r *Recorder, f magne.Func[A, R], do func(context.Context, A) (R, error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stubs == nil {
		r.stubs = map[stubKey]task.Handler{}
	}
	h := task.FuncResult(do)
	if f.Durable {
		h = r.durableStub(f.Name, h, f.Retry)
	} else {
		mux := task.NewMux() // it fails a handler that has stopped early
		mux.Handle(f.Name, h)
		h = limitChildren(task.HandlerFunc(mux.Run))
	}
	r.stubs[stubKey{cmp.Or(f.Queue, f.Name), f.Name}] = h
}

// limitChildren applies the limit on child jobs to each run of h. Recorder.Context cannot do that,
// because a test may use one context for many runs.
func limitChildren(h task.Handler) task.HandlerFunc {
	return func(ctx context.Context, m *task.Message) error {
		to, _ := ctx.Value(taskcontext.SendKey{}).(task.Sender)
		var sent atomic.Int64
		limited := sender(func(j task.Job) (string, error) {
			if sent.Add(1) > durable.MaxChildren {
				return "", durable.ErrTooManyChildren
			}
			return to.Send(j)
		})
		return h.Handle(context.WithValue(ctx, taskcontext.SendKey{}, limited), m)
	}
}

// Call implements magne.Caller. It records the job like Send, and runs its [Stub] once, without a
// delay. It does the same for each later step of a chain. An error of a stub is returned as a
// [*publisher.TaskError].
func (r *Recorder) Call(ctx context.Context, queue string, m *task.Message, opts ...publisher.TaskOption) (json.RawMessage, error) {
	if r.answers(queue, m.Name) {
		return r.answer(ctx, m)
	}
	if err := r.Send(ctx, queue, m, opts...); err != nil {
		return nil, err
	}
	return r.run(ctx, queue, m)
}

// run runs the stubs of a recorded job and of its later steps.
func (r *Recorder) run(ctx context.Context, queue string, m *task.Message) (json.RawMessage, error) {
	running := *m
	running.Queue = queue
	running.Attempt = 1
	result, err := r.runStub(ctx, &running)
	if err != nil || len(m.Then) == 0 {
		return result, err
	}
	next, err := job.Next(&running, result)
	if err != nil {
		return nil, err
	}
	return r.Call(ctx, next.Queue, job.Message(&next), publisher.In(next.Delay))
}

func (r *Recorder) runStub(ctx context.Context, m *task.Message) (json.RawMessage, error) {
	r.mu.Lock()
	stub := r.stubs[stubKey{m.Queue, m.Name}]
	r.mu.Unlock()
	if stub == nil {
		return nil, fmt.Errorf("magnetest: the Recorder has no result for %q: set one with magnetest.Stub", m.Name)
	}
	var out returned
	ctx = context.WithValue(context.WithValue(ctx, task.CurrentKey{}, m), taskcontext.ResultKey{}, &out)
	r.record(m, jobstore.Record{State: jobstore.Running})
	if err := stub.Handle(r.Context(ctx), m); err != nil {
		r.record(m, jobstore.Record{State: jobstore.Failed, Error: &jobstore.Failure{Kind: task.ErrorKind(err), Message: err.Error()}})
		return nil, &publisher.TaskError{ID: m.ID, State: job.Failed, Kind: task.ErrorKind(err), Message: err.Error()}
	}
	if out.err != nil {
		r.record(m, jobstore.Record{State: jobstore.Done, Error: &jobstore.Failure{Kind: job.KindResult, Message: out.err.Error()}})
		return nil, &publisher.TaskError{ID: m.ID, State: job.Done, Kind: job.KindResult, Message: out.err.Error()}
	}
	r.record(m, jobstore.Record{State: jobstore.Done, Result: out.result})
	return out.result, nil
}

type returned struct {
	result []byte
	err    error
}

func (r *returned) Return(result []byte, err error) {
	r.result = result
	r.err = err
}
