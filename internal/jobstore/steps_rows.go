package jobstore

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"github.com/magne-actors/magne-actors/internal/durable"
)

// This file gives the runtime the rows of a job's steps as they are stored. Package durable describes them.

func columnOf(r durable.Row) string { return r.Kind + ":" + r.Name }

func columnsOf(rows []durable.Row) string {
	names := make([]string, len(rows))
	for i, r := range rows {
		names[i] = columnOf(r)
	}
	return encode(names)
}

// readRows returns the rows that meet a condition, in no order, and the database's time. value is the
// expression for their values.
func (s *Store) readRows(ctx context.Context, value, where string, args ...any) (all []durable.Row, now int64, err error) {
	st := statement{
		"SELECT name, number, at, COALESCE(due, 0), {now}, value IS NULL, COALESCE(claim, 0), " + value + " FROM magne_step WHERE " + where,
		args,
		func(rows *sql.Rows) error {
			var r durable.Row
			var column string
			var text []byte
			var claim int64
			err := rows.Scan(&column, &r.Number, &r.At, &r.Due, &now, &r.Open, &claim, &text)
			k := stepKeyOf(column)
			r.Kind = string(k.Kind)
			r.Name = k.Name
			if k.Kind == StepFunction || k.Kind == StepGather { // no claim waits for these rows, so that column has their checksum
				r.Checksum = claim
			} else {
				r.Waited = claim != 0
			}
			if len(text) > 0 {
				r.Value = text
			}
			all = append(all, r)
			return err
		},
	}
	err = twice(func() error {
		all = nil
		return s.read(ctx, st)
	})
	return all, now, err
}

// notAmongBranches is false for a sleep if the job has another open wait, or has recorded an outcome since it began.
const notAmongBranches = `(name NOT LIKE 'sleep:%' OR NOT EXISTS (SELECT 1 FROM magne_step o WHERE o.job = $1 AND o.name <> magne_step.name AND
  (o.value IS NULL OR o.name LIKE 'member:%' AND o.claim = magne_step.claim OR o.number > magne_step.number AND o.name NOT LIKE 'sent:%')))`

// LoadRows is LoadForRun without an order.
func (s *Store) LoadRows(ctx context.Context, c *Claim) (all []durable.Row, now int64, err error) {
	return s.LoadForRun(ctx, c, false)
}

// LoadForRun returns the rows of a claimed job and the database's time, after it has recorded the timeouts
// that are due. Whether a wait for a queue of signals has timed out is left to the caller. With ordered, so is
// a sleep whose place among the job's outcomes has to be recorded. The time is 0 if there are no rows.
func (s *Store) LoadForRun(ctx context.Context, c *Claim, ordered bool) (all []durable.Row, now int64, err error) {
	if c.version == 1 && c.job.Previous == "" { // the claim has created the record
		return nil, 0, nil
	}
	timeouts := "UPDATE magne_step SET value = '', at = due WHERE job = $1 AND value IS NULL AND due <= {now} AND name NOT LIKE 'wait:%' AND {unsynced}" +
		" AND (SELECT claim FROM magne_job WHERE id = $1) = $2"
	if ordered {
		timeouts += " AND " + notAmongBranches
	}
	isDue := func(r durable.Row) bool {
		return r.Open && r.Due <= now && r.Kind != durable.KindWait && r.Kind != string(StepSleep)
	}
	for {
		err = s.writeSingle(ctx, false, statement{sql: timeouts, args: []any{c.key, c.id}})
		if err == nil {
			all, now, err = s.readRows(ctx, "value", "job = $1 AND "+notReplaced, c.key)
		}
		if err != nil || !slices.ContainsFunc(all, isDue) {
			break
		}
		if err = s.CheckClaim(ctx, c); err != nil {
			break
		}
	}
	if err != nil {
		return nil, 0, fmt.Errorf("store: read the steps of job %q: %w", c.job.ID, err)
	}
	return all, now, nil
}

// CheckClaim returns [ErrClaimLost] if the job's record no longer has the claim.
func (s *Store) CheckClaim(ctx context.Context, c *Claim) error {
	lost := ErrClaimLost
	err := s.readSingle(ctx, statement{
		"SELECT 1 FROM magne_job WHERE id = $1 AND claim = $2",
		[]any{c.key, c.id},
		func(*sql.Rows) error { lost = nil; return nil },
	})
	return cmp.Or(err, lost)
}

// Arrivals returns the database's time, and rows that include the signals which MarkSignals has not marked for c,
// and those of these members that have ended.
func (s *Store) Arrivals(ctx context.Context, c *Claim, members []durable.Row) (all []durable.Row, now int64, err error) {
	// With OR, the planners would read all rows of the job.
	const where = `job = $2 AND name IN (
	  SELECT name FROM magne_step WHERE job = $2 AND name > 'round:' AND name < 'round;' UNION ALL
	  SELECT name FROM magne_step WHERE job = $2 AND name > 'inbox:' AND name < 'inbox;' AND COALESCE(claim, 0) <> $3 UNION ALL
	  SELECT name FROM magne_step WHERE job = $2 AND name {among} AND value IS NOT NULL)`
	return s.readRows(ctx, "CASE WHEN name NOT LIKE 'round:%' THEN value END", where, columnsOf(members), c.key, c.id)
}

// RecordRows is like [Store.RecordStep] for several rows, and replaces their values with those that count.
func (s *Store) RecordRows(ctx context.Context, c *Claim, rows []durable.Row) error {
	values := make([]*stepValue, len(rows))
	for i, r := range rows {
		values[i] = &stepValue{key: c.key, claim: c.id, name: columnOf(r), number: r.Number, checksum: r.Checksum, value: string(r.Value)}
	}
	if err := s.putAndWait(ctx, values...); err != nil {
		return err
	}
	for i, v := range values {
		if !v.written {
			return ErrClaimLost
		}
		if v.cancelled {
			c.cancelled.Store(true)
		}
		rows[i].Value = nil
		if v.value != "" {
			rows[i].Value = []byte(v.value)
		}
	}
	return nil
}

// hasClaim is the condition that the record with the key $2 has the claim $3.
const hasClaim = "(SELECT claim FROM magne_job WHERE id = $2) = $3"

// DeleteRows deletes rows of a claimed job in one transaction. It spares rows that are newer than all of these, because
// after a restart or a replay the run writes rows with the same names.
func (s *Store) DeleteRows(ctx context.Context, c *Claim, rows []durable.Row) error {
	if len(rows) == 0 {
		return nil
	}
	return s.writeSingle(ctx, false, statement{
		sql:  "DELETE FROM magne_step WHERE job = $2 AND name {among} AND at <= $4 AND " + hasClaim + " AND {unsynced}",
		args: []any{columnsOf(rows), c.key, c.id, newestOf(rows)},
	})
}

// newestOf returns the latest time of the rows. A row that was not read has no time, and counts as later than any.
func newestOf(rows []durable.Row) (newest int64) {
	for _, r := range rows {
		newest = max(newest, cmp.Or(r.At, math.MaxInt64))
	}
	return newest
}

// SentAgain reports whether the claim has taken over the record of a dead letter.
func (*Store) SentAgain(c *Claim) bool { return c.wasFailed }

// SuspendWith is like [Store.Suspend], and first records the values of some rows. failure may be nil.
func (s *Store) SuspendWith(c *Claim, u Suspension, rows []durable.Row, failure *Failure, done func(written bool)) {
	var left atomic.Int64
	left.Store(int64(len(rows)) + 1)
	written := func() {
		if left.Add(-1) == 0 {
			s.suspend(c, u, failure, done)
		}
	}
	for _, r := range rows {
		s.queueValues(&stepValue{key: c.key, claim: c.id, name: columnOf(r), number: r.Number, value: string(r.Value), done: written})
	}
	written()
}
