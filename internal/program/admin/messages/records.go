package messages

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

// This file tells the job store about jobs whose messages a command has changed. A failure is only a
// warning, because the messages have been changed in any case.

const (
	storeTimeout = 10 * time.Second
	jobsPerBatch = 500
)

// recordUpdater tells an instance with the job store about jobs of type J, in batches.
type recordUpdater[J any] struct {
	caller *publisher.Publisher
	began  time.Time     // by the database's clock
	jobs   chan J        // add sends and finish closes; nil if there is nobody to tell
	done   chan struct{} // run closes it
	err    error         // the first failure; run owns it until done is closed
}

// storeRequests returns the keyword arguments of the requests that report a batch of jobs.
type storeRequests[J any] func(jobs []J, began time.Time) []any

// newRecordUpdater must be called before the first message is changed. name is the task of the requests. The
// caller must call finish.
func newRecordUpdater[J any](ctx context.Context, c *Client, name string, requests storeRequests[J]) *recordUpdater[J] {
	u := &recordUpdater[J]{}
	switch q, err := c.admin.Queue(ctx, store.Queue); {
	case errors.Is(err, amqp.ErrNoQueue), errors.Is(err, broker.ErrDenied): // without a store, an operator has no permission on that name
		return u
	case err != nil:
		u.err = err
	case q.Consumers == 0:
		u.err = errors.New("no instance with the job store is running")
	default:
		u.caller, u.err = publisher.New(publisher.Options{Dialer: c.opts.Dialer}) //nolint:contextcheck // closing the publisher ends its sessions
	}
	if u.err != nil {
		return u
	}
	// Release 0.3.0 answers without the time. It would dead-letter a request of store.TaskReplayed.
	var r store.Record
	if u.err = u.call(ctx, &task.Message{Name: store.TaskStatus, Args: []byte(`["-"]`), Kwargs: []byte(`{"now":true}`)}, &r); u.err == nil && !r.Now.IsZero() {
		u.began = r.Now
		u.jobs = make(chan J, jobsPerBatch)
		u.done = make(chan struct{})
		// Goroutines: sends the requests; ends in finish.
		go u.run(c.ctx, name, requests) //nolint:contextcheck // jobs that were changed before an interrupt need their update too
	}
	return u
}

func (u *recordUpdater[J]) call(ctx context.Context, m *task.Message, result any) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	raw, err := u.caller.Call(ctx, store.Queue, m)
	if err != nil || result == nil {
		return err
	}
	return json.Unmarshal(raw, result)
}

// add notes a job whose message has been changed. It blocks while too many jobs are waiting.
func (u *recordUpdater[J]) add(j J) {
	if u.jobs != nil {
		u.jobs <- j
	}
}

func (u *recordUpdater[J]) run(ctx context.Context, name string, requests storeRequests[J]) {
	defer close(u.done)
	for first := range u.jobs {
		batch := []J{first}
		for range len(u.jobs) {
			batch = append(batch, <-u.jobs)
		}
		for _, kwargs := range requests(batch, u.began) {
			m := &task.Message{Name: name}
			if u.err == nil {
				m.Kwargs, u.err = json.Marshal(kwargs)
			}
			if u.err == nil {
				u.err = u.call(ctx, m, nil)
			}
		}
	}
}

// finish blocks until the store has been told about all jobs, and returns the first failure.
func (u *recordUpdater[J]) finish(ctx context.Context) error {
	if u.jobs != nil {
		close(u.jobs)
		<-u.done
	}
	if u.caller != nil {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = u.caller.Close(ctx) // each request has already been answered or has failed
	}
	return u.err
}
