package actors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

// This file answers the requests with which a sender replaces a job, and skips the replaced jobs.

// reasonReplaced is the reason of the verdict that acks a job which a later one has replaced.
const reasonReplaced = "replaced"

var errJobReplaced = errors.New("a later job with the same id has replaced this one")

func replaced(attempt int) verdict {
	return verdict{action: ackIt, attempt: attempt, reason: reasonReplaced, err: errJobReplaced}
}

// showRevision moves a job's revision to another header, so that a task that passes its headers on to other
// jobs does not make them replace anything.
func showRevision(m *task.Message, revision int64) {
	delete(m.Headers, job.HeaderRevision)
	delete(m.Headers, durable.HeaderRevision)
	if revision == 0 {
		return
	}
	if m.Headers == nil {
		m.Headers = map[string]string{}
	}
	m.Headers[durable.HeaderRevision] = strconv.FormatInt(revision, 10)
}

// nextRevision answers job.TaskRevision.
func (j *jobStore) nextRevision(ctx context.Context, m *task.Message) error {
	var id, queue string
	if args := []any{&id, &queue}; json.Unmarshal(m.Args, &args) != nil || len(args) != 2 {
		return respond(ctx, nil, fmt.Errorf("%w: the args of %s must be the job's id and its queue", store.ErrInvalid, job.TaskRevision))
	}
	for _, p := range j.system.pools.all() {
		if p.Queue.Name == queue && !p.Store {
			return respond(ctx, nil, fmt.Errorf("%w: the pool %q keeps no records, so its jobs cannot be replaced: set store: true in it", store.ErrInvalid, p.Name))
		}
	}
	revision, err := j.Runtime(durable.Access{}).NextRevision(ctx, id, queue)
	return respond(ctx, map[string]int64{"revision": revision}, err)
}

// replace answers job.TaskReplace.
func (j *jobStore) replace(ctx context.Context, m *task.Message) error {
	var by durable.Replacement
	var seconds float64
	if args := []any{&by.ID, &by.Revision, &by.Task, &seconds}; json.Unmarshal(m.Args, &args) != nil || len(args) != 4 || by.Revision <= 0 {
		return respond(ctx, nil, fmt.Errorf("%w: the args of %s must be the job's id, revision, task and delay in seconds", store.ErrInvalid, job.TaskReplace))
	}
	by.Delay = time.Duration(min(max(seconds, 0), delayqueue.MaxDelay.Seconds()) * float64(time.Second))
	return respond(ctx, struct{}{}, j.Runtime(durable.Access{}).Replace(ctx, by))
}
