package store

import (
	"context"
	"fmt"
)

// cancelWaiting cancels a waiting job, unless its record has changed since it was read. A cancellation
// applies to the revisions up to its time, which is $4 if that is not 0.
const cancelWaiting = `UPDATE magne_job SET state = 'cancelled', version = version + 1, updated = {now},
  until = {now} + CAST($3 AS BIGINT), cancelled = CASE WHEN CAST($4 AS BIGINT) > 0 THEN CAST($4 AS BIGINT) ELSE {now} END
WHERE id = $1 AND version = $2`

// CancelDeleted cancels the record that waits for j, whose message an operator has deleted from the delay
// queues. Unlike [Store.Cancel], it creates no record, and changes neither the records of other queues nor
// that of a job which has replaced j. With anyRevision it cancels such a job too.
func (s runtime) CancelDeleted(ctx context.Context, j *Job, anyRevision bool) error {
	for changed := true; changed; {
		var err error
		if changed, err = s.tryCancelDeleted(ctx, j, anyRevision); err != nil {
			return fmt.Errorf("store: cancel job %q: %w", j.ID, err)
		}
	}
	return nil
}

// tryCancelDeleted reports whether it has tried to change the record, which must then be read again.
func (s *Store) tryCancelDeleted(ctx context.Context, j *Job, anyRevision bool) (bool, error) {
	all, err := s.copiesOf(ctx, j.ID)
	own := all.of(j.Queue)
	if err != nil || own == nil || !anyRevision && s.isReplaced(all, own, j) {
		return false, err
	}
	meansReplacement := anyRevision || j.origin.Revision > own.revision
	switch {
	case own.State.Final() && meansReplacement:
		if found, err := s.cancelReplacement(ctx, []*row{own.orReplacement()}); found || err != nil {
			return found, err
		}
	case own.State != Waiting:
	case anyRevision || j.origin.Revision == own.revision:
		var upTo int64
		if own.latestRevision > own.revision && !meansReplacement {
			upTo = own.latestRevision - 1
		}
		return true, s.write(ctx, true, statement{sql: cancelWaiting, args: []any{own.key, own.version, longestDelay.Milliseconds(), upTo}})
	}
	return false, s.wakeCancelled(ctx, []*row{own})
}
