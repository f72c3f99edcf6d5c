package requests

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/task"
)

// This file answers the requests with which a sender replaces a job, or shares a pending one.

// nextRevision answers job.TaskRevision.
func (h *handlers) nextRevision(ctx context.Context, m *task.Message) error {
	var id, queue string
	if args := []any{&id, &queue}; json.Unmarshal(m.Args, &args) != nil || len(args) != 2 {
		return respond(ctx, nil, fmt.Errorf("%w: the args of %s must be the job's id and its queue", jobstore.ErrInvalid, job.TaskRevision))
	}
	for _, p := range h.Pools(queue) {
		if !p.Store {
			return respond(ctx, nil, fmt.Errorf("%w: the pool %q keeps no records, so its jobs cannot be replaced or sent with unless_pending: set store: true in it", jobstore.ErrInvalid, p.Name))
		}
	}
	var options struct {
		UnlessPending bool `json:"unless_pending"`
	}
	if len(m.Kwargs) > 0 && json.Unmarshal(m.Kwargs, &options) != nil {
		return respond(ctx, nil, fmt.Errorf("%w: unless_pending in the kwargs of %s must be true or false", jobstore.ErrInvalid, job.TaskRevision))
	}
	records := h.Store
	if options.UnlessPending {
		reservation, err := records.ReserveUnlessPending(ctx, id, queue)
		return respond(ctx, reservation, err)
	}
	revision, err := records.NextRevision(ctx, id, queue)
	return respond(ctx, jobrecord.Reservation{Revision: revision}, err)
}

// replace answers job.TaskReplace.
func (h *handlers) replace(ctx context.Context, m *task.Message) error {
	var by jobrecord.Replacement
	var seconds float64
	if args := []any{&by.ID, &by.Revision, &by.Task, &seconds}; json.Unmarshal(m.Args, &args) != nil || len(args) != 4 || by.Revision <= 0 {
		return respond(ctx, nil, fmt.Errorf("%w: the args of %s must be the job's id, revision, task and delay in seconds", jobstore.ErrInvalid, job.TaskReplace))
	}
	if len(m.Kwargs) > 0 && json.Unmarshal(m.Kwargs, &by.ReplacementOptions) != nil {
		return respond(ctx, nil, fmt.Errorf("%w: the kwargs of %s are args, a string, and shares, a number", jobstore.ErrInvalid, job.TaskReplace))
	}
	by.Delay = time.Duration(min(max(seconds, 0), delayqueue.MaxDelay.Seconds()) * float64(time.Second))
	return respond(ctx, struct{}{}, h.Store.Replace(ctx, by))
}
