package actors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// This file has the built-in pool that answers requests about jobs; see store.Queue.

const (
	// A request that waits for a job holds a slot and a goroutine, and shares its queries with all others.
	// Beyond maxLongWaits, further ones wait only for shortWait. That limits the memory, and keeps slots
	// free for the other requests.
	requestSlots = 16384
	maxLongWaits = requestSlots - 128
	shortWait    = 100 * time.Millisecond
)

// requestPool returns the options of the pool. It creates its queue only if one of the other pools
// does, because the broker user may lack that permission.
func (j *jobStore) requestPool(others []Pool) Pool {
	var waits atomic.Int64
	mux := task.NewMux()
	mux.Handle(store.TaskStatus, j.orReport(answer(j.status)))
	mux.Handle(store.TaskReplayed, task.HandlerFunc(j.replayed))
	mux.Handle(job.TaskRevision, task.HandlerFunc(j.nextRevision))
	mux.Handle(job.TaskReplace, task.HandlerFunc(j.replace))
	mux.Handle(store.TaskSignal, task.HandlerFunc(j.signal))
	mux.Handle(store.TaskCancel, j.orReport(answer(func(ctx context.Context, r request) (store.Record, error) { return j.Cancel(ctx, r.id) })))
	mux.Handle(store.TaskWait, answer(func(ctx context.Context, r request) (store.Record, error) {
		defer waits.Add(-1)
		if waits.Add(1) > maxLongWaits {
			r.timeout = min(r.timeout, shortWait)
		}
		ctx, cancel := context.WithTimeout(ctx, r.timeout)
		defer cancel()
		return j.Wait(ctx, r.id)
	}))
	j.handleListing(mux)
	q := amqp.QuorumQueue(store.Queue)
	if !slices.ContainsFunc(others, func(p Pool) bool { return p.Queue.Declare == broker.DeclareCreate }) {
		q.Declare = broker.DeclarePassive
	}
	return Pool{
		Name: store.Queue, Queue: q, Codec: codec.JSON{}, Mux: mux, Slots: requestSlots, Low: requestSlots - 1,
		MaxBody: j.Options().MaxResult + DefaultMaxBody, // it also limits the reply
		Dedup:   DedupOff,                               // a repeated request needs a fresh answer
	}.withDefaults()
}

func (j *jobStore) status(ctx context.Context, r request) (store.Record, error) {
	found, err := j.GetIn(ctx, r.id, "") // without the steps, which are as private as the arguments
	var options struct {
		Now bool `json:"now"`
	}
	if err == nil && json.Unmarshal(task.Current(ctx).Kwargs, &options) == nil && options.Now {
		found.Now, err = j.Now(ctx)
	}
	return found, err
}

func (j *jobStore) signal(ctx context.Context, m *task.Message) error {
	var id, name string
	var value json.RawMessage
	if args := []any{&id, &name, &value}; json.Unmarshal(m.Args, &args) != nil || len(args) > 3 {
		return respond(ctx, nil, fmt.Errorf("%w: the args of %s must be the job's id, the signal's name and optionally its value", store.ErrInvalid, store.TaskSignal))
	}
	var options struct {
		Key     string  `json:"key"`
		Expires float64 `json:"expires"`
	}
	if len(m.Kwargs) > 0 && json.Unmarshal(m.Kwargs, &options) != nil {
		return respond(ctx, nil, fmt.Errorf("%w: the kwargs of %s are key, a string, and expires, in seconds", store.ErrInvalid, store.TaskSignal))
	}
	expires := time.Duration(max(min(options.Expires, 1e9), -1) * float64(time.Second))
	found, err := j.Signal(durable.WithSignalOptions(ctx, durable.SignalOptions{Key: options.Key, Request: m.ID, Expires: expires}), id, name, value)
	found.Args = ""
	found.Steps = nil
	return respond(ctx, found, err)
}

// request holds the arguments of a request.
type request struct {
	id      string
	timeout time.Duration
}

func readRequest(m *task.Message) (r request, err error) {
	seconds := store.MaxWait.Seconds()
	if args := []any{&r.id, &seconds}; json.Unmarshal(m.Args, &args) != nil || len(args) > 2 || seconds < 0 {
		return r, fmt.Errorf("%w: args must be the job's id as a string, and for %s optionally a timeout in seconds", store.ErrInvalid, store.TaskWait)
	}
	r.timeout = time.Duration(min(seconds, store.MaxWait.Seconds()) * float64(time.Second))
	return r, nil
}

// answer returns a handler that replies with the record from f.
func answer(f func(context.Context, request) (store.Record, error)) task.HandlerFunc {
	return func(ctx context.Context, m *task.Message) error {
		var found store.Record
		r, err := readRequest(m)
		if err == nil {
			found, err = f(ctx, r)
		}
		found.Args = "" // knowing a job's id does not entitle a caller to its arguments
		return respond(ctx, found, err)
	}
}

// respond ends a request. An error goes to the caller instead of into the dead-letter queue. Without a
// caller, the request is retried like any other job.
func respond(ctx context.Context, value any, err error) error {
	t, _ := ctx.Value(task.ResultKey{}).(*taskContext)
	invalid := errors.Is(err, store.ErrInvalid)
	switch {
	case err == nil:
		task.Return(ctx, value)
	case t == nil && invalid:
		return task.Discard(err)
	case t == nil:
		return task.Retry(err, 0)
	case invalid:
		t.result.Store(&result{state: job.Failed, failure: &job.Failure{Kind: store.KindInvalid, Message: errorText(err)}})
	default:
		t.result.Store(&result{state: job.Failed, failure: &job.Failure{Kind: store.KindUnavailable, Message: errorText(err)}})
	}
	return nil
}

// endWaits makes waiting requests reply during a shutdown, so that they do not delay it. Their
// callers ask again.
func (j *jobStore) endWaits() {
	if p, err := j.system.pools.find(store.Queue); err == nil && p.isDraining() {
		p.running(func(x *run, m *task.Message) {
			if m.Name == store.TaskWait {
				x.context.cancel(ErrShutdown)
			}
		})
	}
}

// cancelRecorded cancels a job that has a record and has not ended, and reports whether there is one. With
// queued, it also cancels an id without a record. j may be nil.
func (j *jobStore) cancelRecorded(ctx context.Context, id string, queued bool) (bool, error) {
	if j == nil || store.CheckID(id) != nil {
		return false, nil
	}
	r, err := j.GetIn(ctx, id, "")
	known := queued || r.State != store.Unknown
	found := err == nil && known && !r.State.Final()
	if found {
		_, err = j.Cancel(ctx, id)
	}
	if err != nil {
		return false, fmt.Errorf("actors: cancel %q: a running task has been told to stop, but a job that waits is not cancelled: %w", id, err)
	}
	return found, nil
}

// refuseRequest replaces the verdict on a request that cannot be read, for example because a signal is too
// large. Its caller gets the reason, and does not take the store for unavailable.
func refuseRequest(x *run, v *verdict) {
	if v.action == deadLetterIt && x.isCall() {
		x.context.result.Store(&result{state: job.Failed, failure: &job.Failure{Kind: store.KindInvalid, Message: "the request is refused: " + errorText(v.err)}})
		*v = verdict{action: ackIt, attempt: v.attempt}
	}
}
