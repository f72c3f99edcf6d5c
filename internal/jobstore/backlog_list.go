package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file lists and deletes the jobs of backlogs for commands. Each call reads a bounded number of rows, and
// blocks until the database has answered or ctx ends.

// listingBytes ends a page of a listing early.
const listingBytes = 1 << 20

// notStarted is false for a leased row whose job is running, or has just succeeded.
const notStarted = "(s.retry <= {now} OR (SELECT 1 FROM magne_job j WHERE j.id = b.id AND j.state || '' IN ('running', 'done')) IS NULL)"

// SQLite reads the left table of a CROSS JOIN first. The queries use the index of the due times and that of the ids.
const (
	listedColumns = "SELECT s.job, s.due, b.queue, b.task, b.waits_for, {bytes}(s.message), COALESCE(b.expires <= {now}, false) FROM "
	listOldest    = listedColumns + `magne_suspended s CROSS JOIN magne_backlog b
WHERE b.job = s.job AND s.due BETWEEN $1 AND $3 AND (s.due, s.job) > ($1, $2) AND ` + notStarted + " ORDER BY s.due, s.job LIMIT $4"
	listByID = listedColumns + `magne_backlog b CROSS JOIN magne_suspended s
WHERE b.job = s.job AND b.id {among} AND s.due + 0 <= $4 AND (s.due + 0, s.job) > ($2, $3) AND ` + notStarted + " ORDER BY s.due + 0, s.job LIMIT $5"
)

// AnyInBacklog reports whether the backlog of a queue has a job. An empty name stands for all queues.
func (s *Store) AnyInBacklog(ctx context.Context, queue string) (bool, error) {
	var found []int
	st := statement{sql: "SELECT 1 FROM magne_backlog LIMIT 1", row: appendTo(&found)}
	if queue != "" {
		st.sql = "SELECT 1 FROM magne_backlog WHERE queue = $1 LIMIT 1"
		st.args = []any{clean(queue, MaxID)}
	}
	if err := s.read(ctx, st); err != nil {
		return false, fmt.Errorf("store: look for jobs that wait for a limit: %w", err)
	}
	return len(found) > 0, nil
}

// listedRow is a job without its message.
type listedRow struct {
	jobrecord.ListedJob
	due   int64
	task  string // empty if the pool could not decode the message
	bytes int
}

func (r *listedRow) matches(q *jobrecord.BacklogQuery) bool {
	ofQueue := len(q.Queues) == 0 || slices.Contains(q.Queues, r.Queue)
	ofTask := len(q.Tasks) == 0 || r.task == "" || slices.Contains(q.Tasks, r.task)
	return ofQueue && ofTask
}

// ListBacklog returns the next page of the jobs that have not started.
func (s *Store) ListBacklog(ctx context.Context, q jobrecord.BacklogQuery) (page jobrecord.BacklogListing, err error) {
	rows, err := s.listRows(ctx, &q)
	if err != nil {
		return page, fmt.Errorf("store: list the jobs that wait for a limit: %w", err)
	}
	bytes := 0
	for i, r := range rows {
		if r.matches(&q) {
			page.Jobs = append(page.Jobs, r.ListedJob)
			bytes += r.bytes
		}
		if bytes > listingBytes || i+1 == jobrecord.BacklogBatch {
			page.Next = &jobrecord.BacklogCursor{Due: r.due, Key: r.Key, End: q.After.End}
			break
		}
	}
	page.Jobs, err = s.withMessages(ctx, page.Jobs)
	return page, err
}

// listRows reads the rows after q.After, which it sets for the first page.
func (s *Store) listRows(ctx context.Context, q *jobrecord.BacklogQuery) (rows []listedRow, err error) {
	if q.After.Key == "" {
		var newest []int64
		if err := s.read(ctx, statement{sql: "SELECT due FROM magne_suspended WHERE due < 0 ORDER BY due DESC LIMIT 1", row: appendTo(&newest)}); len(newest) == 0 || err != nil {
			return nil, err
		}
		q.After = jobrecord.BacklogCursor{Due: -arrivalOffset, End: newest[0]}
	}
	st := statement{listOldest, []any{q.After.Due, q.After.Key, q.After.End, jobrecord.BacklogBatch}, func(found *sql.Rows) error {
		var r listedRow
		err := found.Scan(&r.Key, &r.due, &r.Queue, &r.task, &r.Limit, &r.bytes, &r.Expired)
		rows = append(rows, r)
		return err
	}}
	if len(q.IDs) > 0 {
		st.sql = listByID
		st.args = append([]any{encode(q.IDs)}, st.args...)
	}
	err = s.read(ctx, st)
	return rows, err
}

// withMessages adds the messages to jobs, and leaves out those that have been deleted meanwhile.
func (s *Store) withMessages(ctx context.Context, jobs []jobrecord.ListedJob) ([]jobrecord.ListedJob, error) {
	if len(jobs) == 0 {
		return nil, nil
	}
	var keys []string
	index := map[string]int{}
	for i, j := range jobs {
		keys = append(keys, j.Key)
		index[j.Key] = i
	}
	err := s.read(ctx, statement{"SELECT job, message FROM magne_suspended WHERE job {among}", []any{encode(keys)}, func(r *sql.Rows) error {
		var key string
		var message []byte
		err := r.Scan(&key, &message)
		jobs[index[key]].Encoded = message
		return err
	}})
	if err != nil {
		return nil, fmt.Errorf("store: read the jobs that wait for a limit: %w", err)
	}
	return slices.DeleteFunc(jobs, func(j jobrecord.ListedJob) bool { return j.Encoded == nil }), nil
}

// DeleteListed deletes those of the listed jobs that have still not started, and returns their keys.
func (s *Store) DeleteListed(ctx context.Context, keys []string) (deleted []string, err error) {
	var waiting []string
	err = s.read(ctx, statement{
		"SELECT s.job FROM magne_suspended s CROSS JOIN magne_backlog b WHERE b.job = s.job AND s.job {among} AND " + notStarted,
		[]any{encode(keys)},
		appendTo(&waiting),
	})
	if err == nil && len(waiting) > 0 {
		deleted, err = s.DeleteFromBacklog(ctx, waiting, true)
	}
	if err != nil {
		return nil, fmt.Errorf("store: delete jobs that wait for a limit: %w", err)
	}
	return deleted, nil
}
