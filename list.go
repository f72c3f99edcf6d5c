package magne

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

// List returns a page of records, without their arguments and results. The most recently changed come first, but
// with IDPrefix they are sorted by id. Each step of a chain has its own record, and so has each queue that has
// run an id.
//
// A job that is still queued needs an [ID], a delay or Job.RecordQueued to be listed. List blocks like [Status].
// By default, only the instances' own broker user may call it; see docs/store.md.
func List(ctx context.Context, to Caller, f store.Filter) (page store.Page, err error) {
	kwargs, err := json.Marshal(job.Filter{
		State: string(f.State), Queue: f.Queue, Task: f.Task, IDPrefix: f.IDPrefix, Since: f.Since, Grep: f.Grep, Limit: f.Limit, After: f.After,
	})
	if err == nil {
		err = callStore(ctx, to, &task.Message{Name: job.TaskList, Kwargs: kwargs}, &page)
	}
	if err != nil {
		return page, fmt.Errorf("magne: list jobs: %w", err)
	}
	return page, nil
}

// Counts returns how many jobs of a queue are queued, running, waiting and failed. It blocks like [Status].
func Counts(ctx context.Context, to Caller, queue string) (counts store.Counts, err error) {
	args, _ := json.Marshal([]string{queue}) // strings always encode
	if err := callStore(ctx, to, &task.Message{Name: job.TaskCounts, Args: args}, &counts); err != nil {
		return counts, fmt.Errorf("magne: count the jobs of queue %q: %w", queue, err)
	}
	return counts, nil
}
