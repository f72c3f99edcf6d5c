package store

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/rawjson"
)

// This file decides whether an earlier job keeps a new job with its id from running.

// refusal says why a job would not run if it were sent now, or returns "". A repeat of a job that is pending or has
// succeeded is not refused, because it shares that job's outcome.
func (found snapshot) refusal(sent *jobrecord.SentJob) string {
	all := found[sent.ID]
	j := &Job{ID: sent.ID, Queue: sent.Queue, Task: sent.Task, Digest: sent.Digest}
	j.origin.Timestamp = all.latestRevision() + clockMargin.Milliseconds() // it is sent after all replacements
	v := all.judge(j)
	r := v.record
	isQueued := r.State == Waiting && r.Queue == sent.Queue && (r.isOnlyQueued() || r.isUnstartedReplacement())
	switch {
	case v.action == endCancelled:
		return jobrecord.RefusedAsCancelled
	case isQueued && r.isKnownToDiffer(sent):
		return jobrecord.RefusedAsOtherJob
	case isQueued:
		return ""
	case v.action == endReused && r.State == Cancelled:
		return jobrecord.RefusedAsCancelled
	case v.action == endReused, v.action == shareOutcome && r.Task != sent.Task:
		return jobrecord.RefusedAsOtherJob
	case v.action != shareOutcome:
		return ""
	}
	if now := summary(sent.ID, found.current(sent.ID, sent.Queue)); now.Step != "" && now.State.Final() && now.State != Done {
		return jobrecord.RefusedAsEndedChain(now.Step, string(now.State))
	}
	return ""
}

// isKnownToDiffer compares a job with a record that has no digest. Arguments that were shortened or left out prove nothing.
func (r *row) isKnownToDiffer(sent *jobrecord.SentJob) bool {
	const maxDepth = 100
	areWhole := rawjson.Check([]byte(r.Args), '{', maxDepth) == nil && rawjson.Check([]byte(sent.Args), '{', maxDepth) == nil
	return r.Task != sent.Task || areWhole && !sameJSON(r.Args, sent.Args)
}

// recentJobs is how many of a task's records HasRun reads.
const recentJobs = 50

// HasRun reports whether a pool with records has recently finished a job of a task in a queue. That shows an instance
// without such a pool that the queue's jobs get records.
func (s runtime) HasRun(ctx context.Context, queue, task string) (found bool, err error) {
	err = s.read(ctx, statement{
		fmt.Sprintf("SELECT 1 FROM (SELECT queue, digest %s ORDER BY updated DESC LIMIT %d) AS r WHERE queue = $2 AND digest IS NOT NULL LIMIT 1", ofTask(Done), recentJobs),
		[]any{clean(task, MaxID), clean(queue, MaxID)},
		func(*sql.Rows) error { found = true; return nil },
	})
	if err != nil {
		return false, fmt.Errorf("store: read the records of the task %q: %w", task, err)
	}
	return found, nil
}
