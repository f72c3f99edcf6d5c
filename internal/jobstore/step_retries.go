package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file lists and reschedules the suspended jobs that wait for the retry of a step. Its functions block until
// the database has answered or ctx ends.

// isOpenRetry is the condition that the step w is a backoff for which the job u is suspended. A sleep and a wait for a
// signal have other names.
const isOpenRetry = `w.job = u.job AND w.claim = u.claim AND w.value IS NULL
  AND (w.name > 'retry:' AND w.name < 'retry;' OR w.name > 'snooze:' AND w.name < 'snooze;')`

// listStepRetries has the job, its queue, the size of its message, and the time and name of its first retry. %s selects
// the jobs, and %d is the time before which a retry must have begun. No index has these jobs, so it reads each
// suspended job until it has found $1 of them.
const listStepRetries = `SELECT u.job, u.queue, {bytes}(u.message), (SELECT MIN(w.due) FROM magne_step w WHERE ` + isOpenRetry + `),
  (SELECT w.name FROM magne_step w WHERE ` + isOpenRetry + ` ORDER BY w.due LIMIT 1)
FROM magne_suspended u WHERE u.job > $2 %s AND u.due + 0 > {now}
  AND (SELECT 1 FROM magne_step w WHERE ` + isOpenRetry + ` AND w.at < %d LIMIT 1) IS NOT NULL ORDER BY u.job LIMIT $1`

// AnyStepRetry reports whether a job of the queues waits for the retry of a step. No queues stand for all.
func (s *Store) AnyStepRetry(ctx context.Context, queues ...string) (bool, error) {
	jobs, err := s.readStepRetries(ctx, &jobrecord.BacklogQuery{Queues: queues}, 1)
	return len(jobs) > 0, err
}

// ListStepRetries returns the next page of the jobs that wait for the retry of a step. It uses the cursor of the
// query, and its ids or else its queues.
func (s *Store) ListStepRetries(ctx context.Context, q jobrecord.BacklogQuery) (page jobrecord.BacklogListing, err error) {
	rows, err := s.readStepRetries(ctx, &q, jobrecord.BacklogBatch)
	if err != nil || len(rows) == 0 {
		return page, err
	}
	var jobs []jobrecord.ListedJob
	var keys []string
	bytes := 0
	for _, r := range rows {
		jobs = append(jobs, r.ListedJob)
		keys = append(keys, r.Key)
		if bytes += r.bytes; bytes > listingBytes || len(jobs) == jobrecord.BacklogBatch {
			page.Next = &jobrecord.BacklogCursor{Key: r.Key, End: q.After.End}
			break
		}
	}
	records, err := s.recordsByKey(ctx, keys)
	if err != nil {
		return page, fmt.Errorf("store: read the jobs that retry a step: %w", err)
	}
	for i := range jobs {
		if r := records[jobs[i].Key]; r != nil && r.Error != nil {
			jobs[i].Error = r.Error.Message
		}
	}
	page.Jobs, err = s.withMessages(ctx, jobs)
	return page, err
}

func (s *Store) readStepRetries(ctx context.Context, q *jobrecord.BacklogQuery, limit int) (jobs []listedRow, err error) {
	st := statement{fmt.Sprintf(listStepRetries, "", q.After.EndMillis()), []any{limit, q.After.Key}, func(r *sql.Rows) error {
		var j listedRow
		var name string
		err := r.Scan(&j.Key, &j.Queue, &j.bytes, fromMillis(&j.Due), &name)
		if k := stepKeyOf(name); k.Kind == durable.KindRetry { // its name ends with the number of the failed attempt
			failed, _ := strconv.Atoi(k.Name[strings.LastIndex(k.Name, "/")+1:])
			j.Attempt = failed + 1
		}
		jobs = append(jobs, j)
		return err
	}}
	column := "u.queue"
	values := q.Queues
	if len(q.IDs) > 0 {
		column = "u.job"
		if values, err = s.keysOf(ctx, q.IDs); err != nil {
			return nil, fmt.Errorf("store: read the jobs that retry a step: %w", err)
		}
	}
	if len(q.IDs)+len(q.Queues) > 0 {
		st.sql = strings.NewReplacer("$1", "$2", "$2", "$3").Replace(fmt.Sprintf(listStepRetries, "AND "+column+" {among}", q.After.EndMillis()))
		st.args = append([]any{encode(values)}, st.args...)
	}
	if err := s.read(ctx, st); err != nil {
		return nil, fmt.Errorf("store: list the jobs that retry a step: %w", err)
	}
	return jobs, nil
}

// keysOf returns the keys of all records of ids.
func (s *Store) keysOf(ctx context.Context, ids []string) ([]string, error) {
	found := snapshot{}
	err := s.load(ctx, found, ids...)
	keys := []string{}
	for _, all := range found {
		for _, r := range all {
			keys = append(keys, r.key)
		}
	}
	return keys, err
}

// The statements of RescheduleStepRetries. The first names each retry and its old time, so that a late copy moves
// nothing. The others only derive their times from the steps, so repeating all three finishes an interrupted call.
const (
	moveStepRetries = `UPDATE magne_step SET due = CASE WHEN CAST($2 AS BIGINT) > {now} THEN CAST($2 AS BIGINT) ELSE {now} END
FROM (SELECT value->>0 AS job, value->>1 AS name, CAST(value->>2 AS BIGINT) AS due FROM {rows}) AS r
WHERE magne_step.job = r.job AND magne_step.name = r.name AND magne_step.due = r.due AND magne_step.value IS NULL`

	firstWaitOfRecord = "(SELECT MIN(w.due) FROM magne_step w WHERE w.job = j.id AND w.claim = j.claim AND w.value IS NULL)"
	// A record shows that its job is suspended by a time until that is at least $2 after its last change.
	untilOfRecord        = "(CAST($2 AS BIGINT) + CASE WHEN " + firstWaitOfRecord + " < updated THEN updated ELSE " + firstWaitOfRecord + " END)"
	moveSuspendedRecords = "UPDATE magne_job AS j SET version = version + 1, until = " + untilOfRecord + `
WHERE id {among} AND state || '' = 'waiting' AND until - updated >= CAST($2 AS BIGINT) AND until <> ` + untilOfRecord

	// A job that is due already, for example after a signal, stays due.
	moveSuspended = `UPDATE magne_suspended AS u SET due = COALESCE(
  (SELECT MIN(w.due) FROM magne_step w WHERE w.job = u.job AND w.claim = u.claim AND w.value IS NULL), due)
WHERE job {among} AND due + 0 > {now}`
)

// RescheduleStepRetries gives the retries of the listed jobs a new time, and returns the keys of those that were still
// waiting. The other waits of a job keep their times.
func (s *Store) RescheduleStepRetries(ctx context.Context, keys []string, due time.Time) (moved []string, err error) {
	var retries [][]any
	err = s.read(ctx, statement{
		"SELECT w.job, w.name, w.due FROM magne_suspended u CROSS JOIN magne_step w WHERE u.job {among} AND u.due + 0 > {now} AND " + isOpenRetry + " ORDER BY w.job",
		[]any{encode(keys)},
		func(r *sql.Rows) error {
			var key, name string
			var old int64
			err := r.Scan(&key, &name, &old)
			retries = append(retries, []any{key, name, old})
			moved = append(moved, key)
			return err
		},
	})
	write := func(with writeFunc, text string, args ...any) {
		if err == nil && len(moved) > 0 {
			err = twice(func() error { return with(ctx, true, statement{sql: text, args: args}) })
		}
	}
	moved = slices.Compact(moved)
	write(s.writeOtherRows, moveStepRetries, encode(retries), due.UnixMilli())
	write(s.write, moveSuspendedRecords, encode(moved), suspendedFor.Milliseconds())
	write(s.writeOtherRows, moveSuspended, encode(moved))
	if err != nil {
		return nil, fmt.Errorf("store: reschedule the retries of steps: %w", err)
	}
	s.suspended.changed()
	return moved, nil
}
