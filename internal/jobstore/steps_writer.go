package jobstore

import (
	"cmp"
	"context"
	"database/sql"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file writes the values of steps and the suspended jobs in batches. A repeated or late copy of a statement
// changes nothing, except as putSuspended says.

// stepValue is one pending write of a step.
type stepValue struct {
	key, name string
	number    int
	checksum  int64
	expires   time.Duration // for a signal; 0 means never
	wakes     bool          // the job may be waiting for this step
	done      func()

	withoutResult string // replaces the value of a member if its parent has no room for that

	// At most one of these says what the value is meant for. The name of a failure hook's row has a revision.
	claim    int64  // of the run that records it
	receiver *row   // of a signal, as it was read
	gather   string // of a member: the name of that row

	stopped *stoppedMember // set if the member was cancelled or refused

	// The write replaces value with the recorded one, and sets the other fields.
	value     string
	written   bool
	cancelled bool // the job's record has a cancellation
}

// stoppedMember describes the message of a member that has ended without an outcome of its task.
type stoppedMember struct {
	key      string
	replayed int64 // when it was last replayed, by the database's clock, or 0
}

func (v *stepValue) identity() (string, int) { return v.key + "\x00" + v.name, len(v.value) }

func (u *suspending) identity() (string, int) { return u.claim.key, len(u.Message) + 64*len(u.Waits) }

// batchQueue holds writes that wait for the writer. identity returns a write's row and its size.
type batchQueue[T interface{ identity() (string, int) }] struct {
	mu    sync.Mutex
	items []T
}

func (q *batchQueue[T]) add(items ...T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.items = append(q.items, items...)
}

func (q *batchQueue[T]) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items) == 0
}

// commit passes one batch to write, and keeps it if that fails. A batch has no row twice, which
// PostgreSQL refuses. write gets it sorted, so that instances lock rows in the same order. commit returns
// it in the order of arrival.
func (q *batchQueue[T]) commit(write func([]T) error) ([]T, error) {
	var batch []T
	rows := map[string]bool{}
	bytes := 0
	q.mu.Lock()
	q.items = slices.DeleteFunc(q.items, func(item T) bool {
		row, size := item.identity()
		if rows[row] || len(batch) == batchRows || bytes > batchBytes {
			return false
		}
		rows[row] = true
		batch = append(batch, item)
		bytes = bytes + size
		return true
	})
	q.mu.Unlock()
	if len(batch) == 0 {
		return nil, nil
	}
	sorted := slices.Clone(batch)
	slices.SortFunc(sorted, func(a, b T) int {
		first, _ := a.identity()
		second, _ := b.identity()
		return cmp.Compare(first, second)
	})
	err := twice(func() error { return write(sorted) })
	if err != nil {
		q.mu.Lock()
		q.items = append(batch, q.items...)
		q.mu.Unlock()
		return nil, err
	}
	return batch, nil
}

// putValues keeps the first value of each step. A job without a record gets no value. An open wait gets the number of
// its end in place of its due time; see durable.Order.
const putValues = `INSERT INTO magne_step (job, name, number, at, due, value, claim)
SELECT r.job, r.name, r.number, {now}, {now} + r.expires, r.text, r.checksum
FROM (SELECT value->>0 AS job, value->>1 AS name, CAST(value->>2 AS INTEGER) AS number, value->>3 AS text,
  CAST(value->>4 AS BIGINT) AS expires, CAST(value->>5 AS BIGINT) AS checksum, CAST(value->>6 AS BIGINT) AS claim{otherColumns} FROM {rows}) AS r
WHERE (SELECT 1 FROM magne_job j WHERE j.id = r.job AND CASE
  WHEN r.claim IS NOT NULL THEN ` + hasClaimOfRun + `{otherCases} END) IS NOT NULL
ON CONFLICT (job, name) DO UPDATE SET value = COALESCE(magne_step.value, excluded.value),
  at = CASE WHEN magne_step.value IS NULL THEN excluded.at ELSE magne_step.at END,
  number = CASE WHEN magne_step.value IS NULL AND excluded.number > 0 THEN excluded.number ELSE magne_step.number END,
  due = CASE WHEN magne_step.value IS NULL AND excluded.number > 0 THEN NULL ELSE magne_step.due END
RETURNING job, name, value, (SELECT j.cancelled FROM magne_job j WHERE j.id = magne_step.job) IS NOT NULL`

const (
	// A run that has lost its claim records nothing, because the name may belong to a later round or another job by
	// then. A step that has outlasted its job's timeout is recorded until the next attempt claims the job. A dead
	// letter gets no wait, because the run may have deleted that row to refuse its signal.
	hasClaimOfRun = `j.claim = r.claim AND (j.state IN ('running', 'waiting') OR j.state <> 'done' AND r.name NOT LIKE 'wait:%')`

	// These are for signals and members. Most batches have neither, and are planned faster without them.
	otherColumns = `, CAST(value->>7 AS BIGINT) AS revision, CAST(value->>8 AS BIGINT) AS digest, value->>9 AS gather,
  value->>10 AS member, CAST(value->>11 AS BIGINT) AS replayed`
	otherCases = `
  WHEN r.revision IS NOT NULL THEN COALESCE(j.revision, 0) = r.revision AND (r.digest IS NULL OR j.digest = r.digest) AND j.state <> 'done' AND j.updated >= 0
  WHEN r.gather IS NOT NULL THEN (SELECT 1 FROM magne_step g WHERE g.job = r.job AND g.name IN (r.gather, r.name) LIMIT 1) IS NOT NULL
    AND (r.member IS NULL OR NOT ` + isResent + `)
  ELSE true`

	// isResent is the condition that the parent has sent the member again after this message, and that nobody has
	// cancelled the member since. The later message reports its outcome.
	isResent = `(SELECT 1 FROM magne_step g WHERE g.job = r.job AND g.name = 'resend:' || substr(r.name, length('member:') + 1)
      AND CAST(g.value AS BIGINT) > r.replayed
      AND (SELECT 1 FROM magne_job m WHERE m.id = r.member AND m.cancelled > CAST(g.value AS BIGINT)) IS NULL) IS NOT NULL`
)

// valuesStatement completes putValues for a batch.
func (s *Store) valuesStatement(batch []*stepValue) string {
	var columns, cases string
	if slices.ContainsFunc(batch, func(v *stepValue) bool { return v.claim == noClaim }) {
		columns = otherColumns
		cases = otherCases
	}
	text := strings.Replace(putValues, "{otherColumns}", columns, 1)
	return strings.Replace(text, "{otherCases}", cases, 1)
}

// columns returns the values of v for putValues.
func (v *stepValue) columns() []any {
	expires := (v.expires + time.Millisecond - 1).Milliseconds()
	all := []any{v.key, v.name, v.number, v.value, null(expires), null(v.checksum), null(v.claim)}
	switch {
	case v.receiver != nil:
		return append(all, v.receiver.revision, null(v.receiver.digest))
	case v.stopped != nil:
		return append(all, nil, nil, v.gather, v.stopped.key, v.stopped.replayed)
	case v.gather != "":
		return append(all, nil, nil, v.gather)
	}
	return all
}

func (s *Store) writeValues(ctx context.Context, batch []*stepValue) error {
	if err := s.limitMembers(ctx, batch); err != nil {
		return err
	}
	var rows [][]any
	var waking []string
	byRow := make(map[[2]string]*stepValue, len(batch))
	for _, v := range batch {
		rows = append(rows, v.columns())
		byRow[[2]string{v.key, v.name}] = v
		if v.wakes {
			waking = append(waking, v.key)
		}
	}
	err := s.writeOtherRows(ctx, true, statement{s.valuesStatement(batch), []any{encode(rows)}, func(r *sql.Rows) error {
		var got stepValue
		err := r.Scan(&got.key, &got.name, &got.value, &got.cancelled)
		if v := byRow[[2]string{got.key, got.name}]; v != nil && err == nil {
			v.value = got.value
			v.written = true
			v.cancelled = got.cancelled
		}
		return err
	}})
	if err != nil {
		return err
	}
	return s.wakeWith(ctx, s.writeOtherRows, slices.Compact(waking))
}

// stillSuspended is the condition that the record of r.job says that the claim r.claim has suspended it.
const stillSuspended = `(SELECT 1 FROM magne_job j WHERE j.id = r.job AND j.claim = r.claim AND j.state || '' IN ('waiting', 'cancelled')) IS NOT NULL`

// openWaits notes which steps each job waits for. A step that exists keeps its due time.
const openWaits = `INSERT INTO magne_step (job, name, number, at, due, claim)
SELECT r.job, r.name, r.number, {now}, {now} + r.timeout, r.claim
FROM (SELECT value->>0 AS job, value->>1 AS name, CAST(value->>2 AS INTEGER) AS number,
  CAST(value->>3 AS BIGINT) AS timeout, CAST(value->>4 AS BIGINT) AS claim FROM {rows}) AS r
WHERE {unsynced} AND ` + stillSuspended + `
ON CONFLICT (job, name) DO UPDATE SET claim = excluded.claim,
  number = CASE WHEN magne_step.number > 0 THEN magne_step.number ELSE excluded.number END`

// putSuspended stores the messages. Each is due with the first timeout of its waits, or now if its job may continue.
//
// A late copy leaves a row of its own claim as it is. If that row has been published and deleted, and no run has claimed
// the job yet, the copy is due at once. The job then has a duplicate message, as after a crash during its resumption.
const putSuspended = `INSERT INTO magne_suspended AS s (job, claim, queue, kind, due, retry, message)
SELECT u.job, u.claim, u.queue, u.kind, CASE WHEN ` + mayContinue + ` THEN {now}
  ELSE (SELECT MIN(w.due) FROM magne_step w WHERE w.job = u.job AND w.claim = u.claim AND w.value IS NULL) END, 0, u.message
FROM (SELECT r.* FROM (
  SELECT value->>0 AS job, CAST(value->>1 AS BIGINT) AS claim, value->>2 AS queue, value->>3 AS kind, value->>4 AS message FROM {rows}) AS r
  WHERE ` + stillSuspended + `) AS u WHERE true
ON CONFLICT (job) DO UPDATE SET claim = excluded.claim, queue = excluded.queue, kind = excluded.kind,
  due = CASE WHEN s.claim = excluded.claim THEN s.due ELSE excluded.due END,
  retry = CASE WHEN s.claim = excluded.claim THEN s.retry ELSE 0 END, message = excluded.message
RETURNING job`

// writeSuspended ends with a wake, because a signal, a member or a cancellation that was written at the
// same time may not have seen the suspended job.
func (s *Store) writeSuspended(ctx context.Context, batch []*suspending) error {
	var waits, jobs [][]any
	var keys []string
	for _, u := range batch {
		c := u.claim
		for _, w := range u.Waits {
			waits = append(waits, []any{c.key, w.column(), w.Number, w.Timeout.Milliseconds(), c.id})
		}
		jobs = append(jobs, []any{c.key, c.id, c.job.Queue, countedAs(u.Waits[0].Kind), string(u.Message)})
		keys = append(keys, c.key)
	}
	if err := s.writeOtherRows(ctx, false, statement{sql: openWaits, args: []any{encode(waits)}}); err != nil {
		return err
	}
	written := map[string]bool{}
	err := s.writeOtherRows(ctx, true, statement{putSuspended, []any{encode(jobs)}, func(r *sql.Rows) error {
		var key string
		err := r.Scan(&key)
		written[key] = true
		return err
	}})
	if err == nil {
		err = s.wakeWith(ctx, s.writeOtherRows, keys)
	}
	if err != nil {
		return err
	}
	s.suspended.changed()
	for _, u := range batch {
		u.done(written[u.claim.key])
	}
	return nil
}

// mayContinue is the condition that the suspended job u is cancelled, or that all its waits have ended. A durable job
// also continues if it waits for signals and has one that its last run has not seen, or if all members of one
// gather have ended. Those members have the same number.
const mayContinue = `(
  (SELECT j.state FROM magne_job j WHERE j.id = u.job) = 'cancelled' OR
  (SELECT 1 FROM magne_step w WHERE w.job = u.job AND w.claim = u.claim AND w.value IS NULL LIMIT 1) IS NULL OR
  (SELECT 1 FROM magne_step w WHERE w.job = u.job AND w.name > 'round:' AND w.name < 'round;' LIMIT 1) IS NOT NULL AND (
    (SELECT 1 FROM magne_step w WHERE w.job = u.job AND w.name > 'inbox:' AND w.name < 'inbox;' AND COALESCE(w.claim, 0) <> u.claim LIMIT 1) IS NOT NULL AND
    (SELECT 1 FROM magne_step w WHERE w.job = u.job AND w.name > 'wait:' AND w.name < 'wait;' AND w.claim = u.claim AND w.value IS NULL LIMIT 1) IS NOT NULL OR
    (SELECT 1 FROM magne_step w WHERE w.job = u.job AND w.name > 'member:' AND w.name < 'member;' AND w.claim = u.claim
      GROUP BY w.number HAVING COUNT(w.value) = COUNT(*) LIMIT 1) IS NOT NULL))`

// wakeSuspended makes the jobs due that may continue. + 0 keeps the planners on the primary key.
const wakeSuspended = `UPDATE magne_suspended AS u SET due = {now} WHERE job {among} AND due + 0 > {now} AND ` + mayContinue + ` RETURNING 1`

func (s *Store) wake(ctx context.Context, keys []string) error {
	return s.wakeWith(ctx, s.singleOr(s.writeOtherRows, len(keys)), keys)
}

// wakeWith lets the writer of steps avoid the queue of statements for single jobs.
func (s *Store) wakeWith(ctx context.Context, write writeFunc, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	woken := false
	err := write(ctx, true, statement{
		wakeSuspended,
		[]any{encode(keys)},
		func(*sql.Rows) error { woken = true; return nil },
	})
	if woken {
		s.suspended.changed()
	}
	return err
}
