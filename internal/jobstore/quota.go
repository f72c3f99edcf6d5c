package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file counts the starts of quotas with keys. The starts of a key are numbered. With a quota of n, a start is
// allowed if the one n places before it is older than the period. Two instances cannot both insert the same number.

const (
	nextStart = "(SELECT COALESCE(MAX(number), 0) + 1 AS number FROM magne_start WHERE scope = $1) AS n"
	// startWait is the time until the next start is allowed, with the quota $2 and the period $3.
	startWait = `COALESCE((SELECT s.at + CAST($3 AS BIGINT) - {now} FROM magne_start s WHERE s.scope = $1 AND s.number <= n.number - CAST($2 AS BIGINT)
  ORDER BY s.number DESC LIMIT 1), 0)`

	insertStart = `INSERT INTO magne_start (scope, number, at, updated) SELECT $1, n.number, {now}, {now} + CAST($3 AS BIGINT)
FROM ` + nextStart + ` WHERE ` + startWait + ` <= 0 AND {unsynced} ON CONFLICT DO NOTHING RETURNING number, at`
)

func quotaScope(q jobrecord.Quota) string { return jobrecord.LimitHash(q.Throttle) + q.Key }

// CountStart counts a start, or else returns how long the quota is used up. A failure begins an [Outage]. If the answer
// to its INSERT is lost, that start counts although no job gets it.
func (s *Store) CountStart(ctx context.Context, q jobrecord.Quota) (start jobrecord.Start, wait time.Duration, err error) {
	args := []any{quotaScope(q), q.Starts, q.Period.Milliseconds()}
	var millis int64
	for err == nil && start.Number == 0 && millis <= 0 {
		err = twice(func() error {
			return s.writeSingle(ctx, false, statement{insertStart, args, func(r *sql.Rows) error { return r.Scan(&start.Number, &start.At) }})
		})
		if err == nil && start.Number == 0 {
			err = s.readSingle(ctx, statement{"SELECT " + startWait + " FROM " + nextStart, args, func(r *sql.Rows) error { return r.Scan(&millis) }})
		}
	}
	if err != nil {
		s.fail(ctx, err)
		return jobrecord.Start{}, 0, fmt.Errorf("store: count a start of the throttle %s: %w", q.Throttle, err)
	}
	return start, time.Duration(millis) * time.Millisecond, nil
}

// refund is a start whose job did not run.
type refund struct {
	scope string
	jobrecord.Start
}

func (r refund) identity() (string, int) { return fmt.Sprint(r.scope, " ", r.Number), 0 }

// RefundStart takes back a start whose job did not run. It blocks for at most one statement. If that fails, an [Outage]
// begins, and [Store.Run] writes the refund before the outage ends.
func (s *Store) RefundStart(ctx context.Context, q jobrecord.Quota, start jobrecord.Start) {
	r := refund{quotaScope(q), start}
	var err error
	if s.Outage() == nil {
		if err = twice(func() error { return s.writeRefund(ctx, r) }); err == nil {
			return
		}
	}
	s.queue.refunds.add(r)
	if err != nil {
		s.fail(ctx, err)
	}
	s.queue.notify()
}

func (s *Store) writeRefund(ctx context.Context, r refund) error {
	return s.writeSingle(ctx, false, statement{
		sql:  "DELETE FROM magne_start WHERE scope = $1 AND number = $2 AND at = $3 AND {unsynced}",
		args: []any{r.scope, r.Number, r.At},
	})
}

// flushRefunds writes the refunds that RefundStart has left, or keeps them in their queue.
func (s *Store) flushRefunds(ctx context.Context) (err error) {
	for err == nil && !s.queue.refunds.empty() {
		_, err = s.queue.refunds.commit(func(batch []refund) error {
			for _, r := range batch {
				if err := s.writeRefund(ctx, r); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return err
}

// ResetQuota forgets the starts of a throttle, and returns their number.
func (s *Store) ResetQuota(ctx context.Context, throttle string) (starts int, err error) {
	now, err := s.now(ctx)
	for before := -1; err == nil && starts > before; {
		before = starts
		err = s.write(ctx, true, statement{
			`DELETE FROM magne_start WHERE at <= $2 AND scope IN (
			  SELECT scope FROM magne_start WHERE scope >= $1 AND scope < $1 || '~' AND at <= $2 LIMIT 1000) RETURNING 1`,
			[]any{jobrecord.LimitHash(throttle), now},
			func(*sql.Rows) error { starts++; return nil },
		})
	}
	if err != nil {
		return starts, fmt.Errorf("store: reset the throttle %s: %w", throttle, err)
	}
	return starts, nil
}

// deleteStarts deletes the starts that no longer count.
func (s *Store) deleteStarts(ctx context.Context, c *cursor, now int64) error {
	if c.due(time.Now(), s.sweepInterval(), rereadLatest) {
		c.restart(time.Now())
	}
	_, err := s.advance(ctx, &scan{
		table: "magne_start", key: "scope", indexed: "true", before: now, likely: "true", change: "DELETE FROM magne_start", condition: fmt.Sprint("updated < ", now),
	}, c)
	return err
}
