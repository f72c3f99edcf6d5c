package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file keeps the holds that applications and operators set on the keys of limits.
//
// A change reads the key's row, checks that its request is not late, and writes only if the row still has the version
// that it has read. So an instance that freezes before the write cannot undo a later change.

// keepEndedHolds is how long the row of an ended hold stays, so that late requests are recognized.
const keepEndedHolds = 24 * time.Hour

// putHold has the arguments scope, throttle, key, duration, new version, old version and the age of the change.
const putHold = `INSERT INTO magne_hold (scope, throttle, key, version, changed, updated)
SELECT CAST($1 AS TEXT), CAST($2 AS TEXT), CAST($3 AS TEXT), CAST($5 AS BIGINT), {now} - CAST($7 AS BIGINT), {now} + CAST($4 AS BIGINT) WHERE true
ON CONFLICT (scope) DO UPDATE SET key = excluded.key, version = excluded.version, changed = excluded.changed, updated = excluded.updated
WHERE magne_hold.version = $6 RETURNING 1`

// holdRow is what a change needs to know about a key. The zero value stands for a key without a row.
type holdRow struct {
	version int64
	changed time.Time // when the last change was sent; see ageOfHold
	active  bool
}

// ChangeHold sets or releases a hold, and blocks until that is on disk. It does nothing if another copy of the
// request in ctx has been answered.
func (s *Store) ChangeHold(ctx context.Context, c jobrecord.HoldChange) error {
	for written := false; !written; {
		row, err := s.readHold(ctx, c.Scope)
		if err != nil {
			return fmt.Errorf("store: read the hold: %w", err)
		}
		if answered, err := s.isAnswered(ctx); answered || err != nil {
			return err
		}
		if isLateHold(c, row, time.Now()) {
			return fmt.Errorf("%w: %w", ErrInvalid, jobrecord.ErrLateHold)
		}
		if c.For > 0 && !row.active {
			if err := s.checkRoomForHold(ctx); err != nil {
				return err
			}
		}
		if written, err = s.writeHold(ctx, c, row.version); err != nil {
			return fmt.Errorf("store: write the hold: %w", err)
		}
	}
	return nil
}

func isLateHold(c jobrecord.HoldChange, row holdRow, now time.Time) bool {
	if !c.Expires.IsZero() && now.After(c.Expires) {
		return true
	}
	return !c.SentBy.IsZero() && (row.changed.After(c.SentBy) || now.Sub(c.SentBy) > keepEndedHolds)
}

// ageOfHold returns how long ago a change was sent. Changes are ordered by that time, and not by that of their writes,
// so that the next call is not late just because both have waited in the queue, or the sender's clock is behind.
func ageOfHold(c jobrecord.HoldChange, now time.Time) time.Duration {
	const slowWrite = time.Second // it moves the stored time forward, and the next call may have the same timestamp
	if c.SentBy.IsZero() {
		return 0
	}
	return max(now.Sub(c.SentBy)+slowWrite, 0)
}

func (s *Store) readHold(ctx context.Context, scope jobrecord.HoldScope) (row holdRow, err error) {
	err = twice(func() error {
		asked := time.Now()
		return s.readSingle(ctx, statement{
			"SELECT version, {now} - changed, updated > {now} AND key <> '' FROM magne_hold WHERE scope = $1",
			[]any{string(scope)},
			func(r *sql.Rows) error {
				var age int64
				err := r.Scan(&row.version, &age, &row.active)
				row.changed = asked.Add(-time.Duration(max(age, 0)) * time.Millisecond) // the database's clock may have been set back
				return err
			},
		})
	})
	return row, err
}

// checkRoomForHold does not count the holds that are being written, so the limit can be exceeded by those.
func (s *Store) checkRoomForHold(ctx context.Context) error {
	v, err := s.HoldsVersion(ctx)
	if err == nil && v.Count >= jobrecord.MaxHolds {
		return fmt.Errorf("%w: %d keys are held already, which is the limit: release some, or pause the whole pool", ErrInvalid, jobrecord.MaxHolds)
	}
	return err
}

func (s *Store) writeHold(ctx context.Context, c jobrecord.HoldChange, oldVersion int64) (written bool, err error) {
	if c.For == 0 {
		c.Key = "" // it may be personal data
	}
	const versions = 1 << 40 // the sum of all versions must fit into 63 bits
	err = s.writeSingle(ctx, true, statement{
		putHold,
		[]any{string(c.Scope), c.Throttle, c.Key, c.For.Milliseconds(), 1 + rand.Int64N(versions), oldVersion, ageOfHold(c, time.Now()).Milliseconds()},
		func(*sql.Rows) error { written = true; return nil },
	})
	return written, err
}

// HoldsVersion reads only the holds that have not ended.
func (s *Store) HoldsVersion(ctx context.Context) (v jobrecord.HoldsVersion, err error) {
	err = twice(func() error {
		return s.poll(ctx, statement{
			sql: "SELECT COUNT(*), CAST(COALESCE(SUM(version), 0) AS BIGINT) FROM magne_hold WHERE updated > {now} AND key <> ''",
			row: func(r *sql.Rows) error { return r.Scan(&v.Count, &v.Sum) },
		})
	})
	if err != nil {
		return v, fmt.Errorf("store: count the holds: %w", err)
	}
	return v, nil
}

// Holds returns the holds that have not ended, sorted by throttle and key, and their version.
func (s *Store) Holds(ctx context.Context) (all []jobrecord.Hold, v jobrecord.HoldsVersion, err error) {
	err = twice(func() error {
		all = nil
		v = jobrecord.HoldsVersion{}
		return s.read(ctx, statement{
			sql: "SELECT scope, throttle, key, updated, version FROM magne_hold WHERE updated > {now} AND key <> '' ORDER BY throttle, key",
			row: func(r *sql.Rows) error {
				var h jobrecord.Hold
				var until, version int64
				err := r.Scan(&h.Scope, &h.Throttle, &h.Key, &until, &version)
				h.Until = time.UnixMilli(until).UTC()
				all = append(all, h)
				v.Count++
				v.Sum += version
				return err
			},
		})
	})
	if err != nil {
		return nil, v, fmt.Errorf("store: read the holds: %w", err)
	}
	return all, v, nil
}

// joinScopes returns the column scopes of magne_backlog.
func joinScopes(all []jobrecord.HoldScope) string {
	var words []string
	for _, scope := range all {
		words = append(words, string(scope))
	}
	return strings.Join(words, " ")
}

// addHolds adds the holds among the scopes of a job in a backlog.
func (s *Store) addHolds(ctx context.Context, r *Record, scopes []string) error {
	if len(scopes) == 0 {
		return nil
	}
	var throttles []string
	const held = "SELECT throttle FROM magne_hold WHERE scope {among} AND updated + 0 > {now} AND key <> '' ORDER BY throttle"
	if err := s.read(ctx, statement{held, []any{encode(scopes)}, appendTo(&throttles)}); err != nil {
		return fmt.Errorf("store: read the holds of job %q: %w", r.ID, err)
	}
	for _, name := range throttles {
		r.WaitsFor = append(r.WaitsFor, StepKey{name, jobrecord.KindHold})
	}
	return nil
}

// deleteEndedHolds deletes the rows that no request needs any longer.
func (s *Store) deleteEndedHolds(ctx context.Context, c *cursor, now int64) error {
	if c.due(time.Now(), s.sweepInterval(), rereadLatest) {
		c.restart(time.Now())
	}
	before := now - keepEndedHolds.Milliseconds()
	_, err := s.advance(ctx, &scan{
		table: "magne_hold", key: "scope", indexed: "true", before: before, likely: "true", change: "DELETE FROM magne_hold", condition: fmt.Sprint("updated < ", before),
	}, c)
	return err
}
