package jobstore

import (
	"bytes"
	"context"
	"database/sql"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/rawjson"
)

// This file has the part of the rule for jobs that are sent with unless_pending.
//
// Each such send gets a revision of its own, like a replacement. It also learns the lowest revision whose job had not
// ended. If the id has a job with at least that revision, the message is a duplicate, and shares that job instead of
// replacing it. The record cannot show that the job's own message still exists. So a duplicate is kept until the job
// has started, and replaces a job whose message seems to be lost.

// lostAfter is how long a job must be overdue before a duplicate with other arguments replaces it. A message that has
// waited for another job can stay in the delay queues for 70 s longer.
const lostAfter = 75 * time.Second

// latestJob returns the record of the id's latest job, or nil. For a replacement that waits, that is the record which
// it will get.
func (all copies) latestJob() *row {
	r := all.newest()
	switch {
	case r == nil:
		return nil
	case r.hasNextJob():
		return r.replacedBy(r.nextJob())
	}
	if inAnyQueue := all.find(func(other *row) bool { return other.revision == r.revision && other.isPending() }); inAnyQueue != nil {
		return inAnyQueue
	}
	return r
}

// isPending reports whether r describes a job that has neither ended nor been cancelled. A record without a task has
// only a signal.
func (r *row) isPending() bool { return r.Task != "" && !r.State.Final() && !r.CancelRequested }

// isUnderway reports whether the job is known to continue without a message from its queue.
func (r *row) isUnderway() bool {
	waitsForRetry := r.State == Waiting && r.inProgress && !r.isSuspended() && r.until > r.now
	return r.leased || waitsForRetry || r.isStored
}

// isDue reports whether the message of a job that is not underway should be in its queue. A suspended job that is not
// underway has been resumed.
func (r *row) isDue() bool { return r.until <= r.now || r.isSuspended() }

// isResumedBy reports whether a waiting duplicate is to become a message of the job itself. A replacement would repeat
// the job's steps. If the job's own message arrives after all, the two are like a message and its redelivery.
func (r *row) isResumedBy(j *Job) bool {
	return r.hasSteps && r.isDue() && j.origin.Repeats && r.Queue == j.Queue && r.digest == j.Digest
}

// share says which jobs a send with unless_pending shares.
func (all copies) share() jobrecord.Reservation {
	r := all.latestJob()
	switch {
	case r == nil: // with 0, a job would share the record that it gets in a backlog
		return jobrecord.Reservation{Shares: new(int64(1))}
	case r.isPending():
		return jobrecord.Reservation{Shares: &r.revision, Pending: true, Skip: r.isUnderway()}
	}
	return jobrecord.Reservation{Shares: new(r.revision + 1)}
}

// sharedBy returns the record of the job that a message duplicates, or nil if the message is no duplicate.
func (all copies) sharedBy(o *jobrecord.Origin) *row {
	if !o.UnlessPending {
		return nil
	}
	r := all.latestJob()
	if r == nil || r.revision < o.Shares || r.revision >= o.Revision {
		return nil
	}
	endedAfterSend := r.revision > 0 && r.forgottenUpdate >= o.Revision
	if r.Task == "" && !endedAfterSend {
		return nil
	}
	return r
}

// judgeDuplicate says what a duplicate does, given the record of the job that it shares.
func (all copies) judgeDuplicate(j *Job, shared *row) action {
	switch {
	case shared.CancelRequested:
		return shareOutcome
	case shared.hasExpiredUnstarted(): // it may have expired before this send
		return replaceShared
	case shared.isPurged() && !j.origin.Repeats: // the purge has left this message, and may have come before it
		return replaceShared
	case !shared.isPending() || shared.isUnderway():
		return shareOutcome
	case all.seemsLost(shared, j):
		return replaceShared
	}
	return awaitShared
}

// seemsLost reports whether the message of a pending job should have arrived before its duplicate. The duplicate has
// Origin.Repeats if it has gone to the end of the queue after the job was due.
func (all copies) seemsLost(r *row, j *Job) bool {
	followsAnother := slices.ContainsFunc(all, func(other *row) bool { return other.revision < r.revision && other.inProgress })
	hasProgress := r.inProgress && r.hasSteps // see row.isResumedBy
	if !j.origin.Repeats || !r.isIn(j.Queue) || followsAnother || hasProgress {
		return false
	}
	if r.Started.IsZero() && r.Task == j.Task && sameJSON(r.Args, j.Args) { // it does not matter which of them runs
		return r.until <= r.now
	}
	since := r.until
	for _, each := range all {
		since = max(since, each.Updated.UnixMilli())
	}
	return since+lostAfter.Milliseconds() <= r.now
}

// sameJSON reports whether two texts are equal JSON objects. A text that has been shortened equals none.
func sameJSON(a, b string) bool {
	const maxDepth = 100
	if rawjson.Check([]byte(a), '{', maxDepth) != nil || rawjson.Check([]byte(b), '{', maxDepth) != nil {
		return false
	}
	return bytes.Equal(rawjson.AppendCanonical(nil, []byte(a)), rawjson.AppendCanonical(nil, []byte(b)))
}

// inspectPending notes whether the store has the message or the steps of a pending job. r may be nil.
func (s *Store) inspectPending(ctx context.Context, r *row) (err error) {
	if r == nil || r.unwritten || !r.isPending() || r.isUnderway() {
		return nil
	}
	if r.inProgress {
		if r.hasSteps, err = s.hasSteps(ctx, r); err != nil {
			return err
		}
	}
	found := func(*sql.Rows) error { r.isStored = true; return nil }
	switch {
	case r.isSuspended():
		return s.read(ctx, statement{"SELECT 1 FROM magne_suspended WHERE job = $1", []any{r.key}, found})
	}
	const inBacklog = "SELECT 1 FROM magne_backlog WHERE id = $1 AND revision = $2 AND (ends IS NULL OR ends > {now}) LIMIT 1"
	return s.read(ctx, statement{inBacklog, []any{r.ID, r.revision}, found})
}

// replaceShared makes a duplicate the job of its id, unless the record has changed, and judges it again.
func (s *Store) replaceShared(ctx context.Context, r *row, j *Job) (_ ruling, err error) {
	by := replacement{Revision: j.origin.Revision, Task: j.Task, Queue: j.Queue}
	if r.unwritten { // the shared job has ended while it waited for an earlier one, which still has the record
		err = s.noteReplacement(ctx, r, by)
	} else {
		err = s.reset(ctx, r, by)
	}
	if err != nil {
		return ruling{}, err
	}
	return s.readAndResolve(ctx, j)
}
