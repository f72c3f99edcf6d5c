package store

import (
	"context"
	"fmt"
	"strings"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/jobschema"
)

// This file ends the records of a queue whose messages the broker has deleted unread. A record that it changes by
// mistake does not keep its job from running.

// Emptied changes one page of those records, and returns their number. Call it until that is 0.
//
// A job whose message is known to be gone is cancelled, as after any purge. A job whose message may still exist loses
// its record instead, unless it has started: a sender that waits for it must not be told that it has ended.
func (s runtime) Emptied(ctx context.Context, e durable.Emptied) (int, error) {
	var keys []string
	var err error
	queue := clean(e.Queue, MaxID)
	if !e.Certain.IsZero() {
		const cancel = "UPDATE magne_job SET state = 'cancelled', version = version + 1, claim = 0, updated = {now}, until = {now}, error = $3"
		hadArrived := fmt.Sprintf("(until <= updated OR until <= $2 - %d)", clockMargin.Milliseconds()) // a delayed message can be late
		failure := encode(new(deletion).outcome().Error)
		err = s.write(ctx, true, statement{cancel + s.dueInQueue(hadArrived), []any{queue, e.Certain.UnixMilli(), failure}, appendTo(&keys)})
	}
	if err == nil && len(keys) == 0 {
		hasNothingToKeep := "started IS NULL"
		if s.has(jobschema.Steps) {
			hasNothingToKeep += " AND (SELECT 1 FROM magne_step w WHERE w.job = magne_job.id LIMIT 1) IS NULL"
		}
		forget := s.forgetRecord()
		if s.has(jobschema.Revisions) { // with a later time, a duplicate would take the job for one that has ended; see copies.sharedBy
			forget = strings.Replace(forget, "-updated", "-COALESCE(revision, updated)", 1)
		}
		err = s.write(ctx, true, statement{forget + s.dueInQueue(hasNothingToKeep), []any{queue, e.Possible.UnixMilli()}, appendTo(&keys)})
	}
	if err != nil {
		return 0, fmt.Errorf("store: end the records of the purged queue %s: %w", queue, err)
	}
	return len(keys), nil
}

// dueInQueue returns the end of an UPDATE of one page of the jobs that were due in the queue $1 at the time $2, and
// meet a further condition. PostgreSQL checks only the outer conditions again for a record that has just been claimed.
func (s *Store) dueInQueue(condition string) string {
	return fmt.Sprintf(` WHERE id IN (SELECT id FROM magne_job WHERE state || ':' || queue = 'waiting:' || $1 AND updated <= $2 AND until <= $2
  AND %s%s ORDER BY updated LIMIT %d) AND state || '' = 'waiting' AND updated + 0 <= $2 RETURNING id`, condition, s.notInBacklog(Waiting), batchRows)
}
