package magnetest

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/task"
)

// wait runs the Stub of a queued job, or blocks while another goroutine runs it.
func (r *Recorder) wait(ctx context.Context, id string) error {
	r.mu.Lock()
	done, isRunning := r.waited[id]
	state := r.status(id).State
	i := slices.IndexFunc(r.queued, func(m Message) bool { return m.ID == id })
	var next *task.Message
	if !isRunning && i >= 0 && state != jobstore.Done {
		next = r.queued[i].Message
		done = r.beginRun(id)
	}
	r.mu.Unlock()
	switch {
	case next != nil:
		defer r.endRun(id, done)
		return r.runForWait(ctx, next)
	case isRunning:
		select {
		case <-done:
		case <-ctx.Done():
		}
		return ctx.Err()
	case !state.Final():
		return fmt.Errorf("magnetest: no job with the id %q is queued, so it would never end", id)
	}
	return nil
}

func (r *Recorder) beginRun(id string) chan struct{} {
	if r.waited == nil {
		r.waited = map[string]chan struct{}{}
	}
	r.waited[id] = make(chan struct{})
	return r.waited[id]
}

func (r *Recorder) endRun(id string, done chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.waited, id)
	close(done)
}

// runForWait gives the record of a chain the outcome of its last step. A failure of the job is no error.
func (r *Recorder) runForWait(ctx context.Context, m *task.Message) error {
	result, err := r.run(ctx, m.Queue, m)
	failed, hasFailed := errors.AsType[*publisher.TaskError](err)
	switch {
	case len(m.Then) == 0 && (hasFailed || err == nil):
		return nil
	case hasFailed:
		r.record(m, jobstore.Record{State: jobstore.Failed, Error: &jobstore.Failure{Kind: failed.Kind, Message: failed.Message}})
		return nil
	case err == nil:
		r.record(m, jobstore.Record{State: jobstore.Done, Result: result})
	}
	return err
}
