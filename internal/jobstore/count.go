package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// MaxCount is where [Store.Count] stops counting the records of one state, so that a large store takes
// no longer to count than a small one.
const MaxCount = 100_000

// Count returns how many records of each state match f, up to MaxCount for each. It ignores State,
// Limit and After.
func (s *Store) Count(ctx context.Context, f Filter) (map[State]int, error) {
	return s.count(ctx, f, States()...)
}

// Counts are the numbers of jobs of one queue. Those from records stop at MaxCount.
type Counts struct {
	Queued  int `json:"queued"` // ready on the broker, or prefetched by the instance that has answered
	Running int `json:"running"`
	Waiting int `json:"waiting"` // includes the jobs in Queued that have a record
	Failed  int `json:"failed"`
}

// CountQueue returns all counts but Queued.
func (s *Store) CountQueue(ctx context.Context, queue string) (Counts, error) {
	n, err := s.count(ctx, Filter{Queue: queue}, Running, Waiting, Failed)
	return Counts{Running: n[Running], Waiting: n[Waiting], Failed: n[Failed]}, err
}

// countConditions returns the conditions for counting the records of one state. The caller replaces {state}.
func countConditions(f Filter) (conditions, error) {
	f.State = ""
	f.Limit = 1
	f.After = ""
	c := f.conditions()
	if f.IDPrefix != "" {
		c.where += " AND CAST(state AS TEXT) = '{state}'"
	} else {
		c.where += " ORDER BY updated DESC" // the order keeps PostgreSQL on the index
	}
	return c, f.check()
}

func (s *Store) count(ctx context.Context, f Filter, states ...State) (map[State]int, error) {
	c, err := countConditions(f)
	if err != nil {
		return nil, err
	}
	one := fmt.Sprintf("SELECT '{state}', COUNT(*) FROM (SELECT 1 FROM magne_job WHERE %s LIMIT %d) AS matches", c.where, MaxCount)
	var all []string
	for _, state := range states {
		all = append(all, strings.ReplaceAll(one, "{state}", string(state)))
	}
	counts := map[State]int{}
	err = s.read(ctx, statement{sql: strings.Join(all, " UNION ALL "), args: c.args, row: func(rows *sql.Rows) error {
		var state State
		var n int
		err := rows.Scan(&state, &n)
		counts[state] = n
		return err
	}})
	if err != nil {
		return nil, fmt.Errorf("store: count jobs: %w", err)
	}
	return counts, nil
}

// waitingKind returns the SQL expression that says why the job of the waiting record j waits: 'throttled',
// 'suspended', 'retrying', 'scheduled', 'signalled' or 'queued'.
//
// A durable job that has been resumed is queued, although its record has not changed. A record without a queue and
// a task has no due time, because only a signal has arrived. A snooze has an error, but is scheduled.
func (s *Store) waitingKind() string {
	const inBacklog = "(SELECT 1 FROM magne_backlog b WHERE b.id = j.id LIMIT 1) IS NOT NULL"
	const resumed = "(SELECT 1 FROM magne_suspended s WHERE s.job = j.id) IS NULL"
	return fmt.Sprintf(`CASE WHEN %s THEN 'throttled'
  WHEN j.until - j.updated >= %d THEN CASE WHEN %s THEN 'queued' ELSE 'suspended' END
  WHEN j.until > {now} AND j.error IS NOT NULL AND NOT %s THEN 'retrying'
  WHEN j.until > {now} AND COALESCE(j.queue, j.task) IS NOT NULL THEN 'scheduled'
  WHEN j.until > j.updated AND COALESCE(j.queue, j.task) IS NULL THEN 'signalled'
  ELSE 'queued' END`, inBacklog, suspendedFor.Milliseconds(), resumed, isSnooze)
}

// WaitingKind returns the kind of the record that [Store.Get] returns. It is empty unless that is a stored record in
// the state Waiting. For example, the next step of a chain has no record until it starts.
func (s *Store) WaitingKind(ctx context.Context, id string) (kind jobrecord.WaitingKind, err error) {
	current, err := s.current(ctx, id, "")
	if err != nil || len(current) == 0 {
		return "", err
	}
	err = s.read(ctx, statement{
		sql:  "SELECT " + s.kindIfWaiting() + " FROM magne_job j WHERE id = $1",
		args: []any{representative(current).key},
		row:  func(r *sql.Rows) error { return r.Scan(&kind) },
	})
	if err != nil {
		return "", fmt.Errorf("store: read why job %q waits: %w", id, err)
	}
	return kind, nil
}

func (s *Store) kindIfWaiting() string {
	return "CASE WHEN j.state = 'waiting' THEN " + s.waitingKind() + " ELSE '' END"
}

const splitWaiting = `SELECT COALESCE(queue, ''), kind, COUNT(*)
FROM (SELECT queue, %s AS kind FROM magne_job j WHERE %s LIMIT %d) AS jobs GROUP BY 1, 2`

// SplitWaiting counts up to MaxCount waiting records that match f, by queue and kind. It ignores State, Limit and After.
func (s *Store) SplitWaiting(ctx context.Context, f Filter) (map[string]jobrecord.WaitingRecords, error) {
	c, err := countConditions(f)
	if err != nil {
		return nil, err
	}
	where := strings.ReplaceAll(c.where, "{state}", string(Waiting))
	counts := map[string]jobrecord.WaitingRecords{}
	err = s.read(ctx, statement{fmt.Sprintf(splitWaiting, s.waitingKind(), where, MaxCount), c.args, func(r *sql.Rows) error {
		var queue string
		var kind jobrecord.WaitingKind
		var n int64
		err := r.Scan(&queue, &kind, &n)
		if counts[queue] == nil {
			counts[queue] = jobrecord.WaitingRecords{}
		}
		counts[queue][kind] = n
		return err
	}})
	if err != nil {
		return nil, fmt.Errorf("store: count the waiting records: %w", err)
	}
	return counts, nil
}

// countWaiting reads the records of the jobs that have not ended, from the time $1 on. A step's retry counts as a
// suspended job. A replacement does not change the time of a record, so all are read if one was sent after $2.
const countWaiting = `SELECT queue, COUNT(retry), MIN(retry), COUNT(replacement), MIN(updated) FROM (SELECT queue, updated,
  CASE WHEN state = 'waiting' AND error IS NOT NULL AND until > {now} AND until - updated < %d THEN until END AS retry,
  CASE WHEN %s THEN 1 END AS replacement
  FROM magne_job WHERE state IN ('waiting', 'running') AND queue IS NOT NULL AND updated >= COALESCE(
    (SELECT 0 FROM magne_key WHERE updated >= $2 AND key LIKE 'revision:%%' LIMIT 1), CAST($1 AS BIGINT))) AS jobs
WHERE retry IS NOT NULL OR replacement IS NOT NULL GROUP BY queue`

// commitMargin is how long after its time a change may become visible.
const commitMargin = time.Minute

// CountWaiting counts the waiting retries and replacements, by queue. It skips the old records that the previous
// call with this cursor has not counted, so that jobs which sleep for weeks cost nothing.
func (s *Store) CountWaiting(ctx context.Context, c *jobrecord.CountCursor) (map[string]jobrecord.Waiting, error) {
	const replacementWaits = `latest_revision > COALESCE(revision, 0) AND latest_revision > COALESCE(cancelled, 0) AND COALESCE(replacement, '') NOT LIKE '%"state":%'`
	if time.Since(c.Began) > rereadLatest {
		*c = jobrecord.CountCursor{Began: time.Now()}
	}
	now, err := s.now(ctx)
	seen := now - commitMargin.Milliseconds()
	oldest := seen
	counts := map[string]jobrecord.Waiting{}
	if err == nil {
		err = s.poll(ctx, statement{fmt.Sprintf(countWaiting, suspendedFor.Milliseconds(), replacementWaits), []any{c.Oldest, c.Seen}, func(r *sql.Rows) error {
			var queue string
			var w jobrecord.Waiting
			var updated int64
			err := r.Scan(&queue, &w.Retries, fromMillis(&w.NextRetry), &w.Replacements, &updated)
			counts[queue] = w
			oldest = min(oldest, updated)
			return err
		}})
	}
	if err != nil {
		return nil, fmt.Errorf("store: count the waiting jobs: %w", err)
	}
	c.Oldest = oldest
	c.Seen = seen
	return counts, nil
}
