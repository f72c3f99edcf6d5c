package jobstore

import (
	"context"
	"fmt"
	"time"
)

// Now returns the time by the database's clock. It blocks until the database has answered or ctx ends.
func (s *Store) Now(ctx context.Context) (time.Time, error) {
	now, err := s.now(ctx)
	if err != nil {
		return time.Time{}, fmt.Errorf("store: read the database's clock: %w", err)
	}
	return time.UnixMilli(now).UTC(), nil
}

// Replay names dead letters that have been published to a queue again.
type Replay struct {
	Queue string   `json:"queue"`
	IDs   []string `json:"ids"`
	// Began is a time by the database's clock before any of them was published. A record that has
	// changed since then may already show how the replayed job has ended.
	Began time.Time `json:"began"`
	// Bulk means that the jobs were not selected by id or as cancelled jobs, so cancellations remain.
	Bulk bool `json:"bulk,omitempty"`
}

// Replayed changes the failed and cancelled records of replayed jobs to Waiting. It ignores a record
// in another queue, because the new queue's pool may keep no records. It blocks until the change is
// committed, the database has failed, or ctx ends.
func (s *Store) Replayed(ctx context.Context, replay Replay) error {
	var ids, keys []string
	for _, id := range replay.IDs {
		if CheckID(id) == nil {
			ids = append(ids, id)
		}
	}
	found := snapshot{}
	err := s.load(ctx, found, ids...)
	for _, all := range found {
		if r := all.visible().of(replay.Queue); r != nil && replay.restarts(r) {
			keys = append(keys, r.key)
		}
	}
	if err == nil && len(keys) > 0 {
		err = twice(func() error {
			return s.write(ctx, true, statement{
				sql: `UPDATE magne_job SET state = 'waiting', version = version + 1, claim = 0, updated = {now}, until = {now},
				  cancelled = NULL, progress = NULL, error = NULL
				WHERE id {among} AND state || '' IN ('failed', 'cancelled') AND updated < $2`, // || keeps the planner on the primary key
				args: []any{encode(keys), replay.Began.UnixMilli()},
			})
		})
	}
	if err != nil {
		return fmt.Errorf("store: mark replayed jobs as waiting: %w", err)
	}
	return nil
}

func (replay *Replay) restarts(r *row) bool {
	staysCancelled := replay.Bulk && r.CancelRequested
	return r.Queue != "" && r.Queue == replay.Queue && r.isDeadLetter() && !staysCancelled && !r.unwritten
}
