package store

import (
	"context"
	"database/sql"
	"slices"
	"strings"
)

// This file writes one batch of changes. Most jobs have only two: the claim that creates the record,
// and a final outcome. Short statements write those, and upsert does the rest. PostgreSQL plans each
// statement anew, so a job that runs alone costs it 1.3 ms of CPU time instead of 1.7 ms. With a backlog
// and batches of batchRows, a job costs it 38 µs, against 48 µs with upsert and batches of 500.

// insertClaims writes claims for which no record was expected. Its rows are those of change.claimRow.
// It changes an existing record only if it is repeated.
const insertClaims = `INSERT INTO magne_job AS j (id, state, version, claim, queue, task, digest, attempt, node, started, updated, until, args)
SELECT value->>0, 'running', 1, CAST(value->>1 AS BIGINT), value->>2, value->>3, CAST(value->>4 AS BIGINT), CAST(value->>5 AS INTEGER),
  value->>6, {now}, {now}, {now} + CAST($2 AS BIGINT), value->>7
FROM {rows} WHERE {unsynced}
ON CONFLICT (id) DO UPDATE SET until = excluded.until WHERE j.claim = excluded.claim AND j.state = 'running'
RETURNING id`

// updateOutcomes writes final outcomes into the records that still have their claims. Its rows are
// those of change.outcomeRow.
//
// The condition on the type makes PostgreSQL expect a single row. It then looks up each key, instead
// of reading the whole table. SQLite does not use this statement: it gains little, and with outdated
// statistics it would read the whole table.
const updateOutcomes = `UPDATE magne_job SET state = value->>2, version = version + 1, updated = {now}, until = NULL,
  next = value->>3, progress = value->>4, error = value->>5, result = value->>6
FROM {rows} WHERE jsonb_typeof(value) = 'array' AND id = value->>0 AND claim = CAST(value->>1 AS BIGINT)
RETURNING id`

// writeBatch writes either final outcomes or other changes, and adds the keys that it has written. It
// is safe to repeat.
func (s *Store) writeBatch(ctx context.Context, batch []*change, written map[string]bool) error {
	final := batch[0].outcome.State.Final()
	write := func(query string, rows [][]any, args ...any) error {
		if len(rows) == 0 {
			return nil
		}
		return s.write(ctx, final, statement{query, slices.Insert(args, 0, any(encode(rows))), func(r *sql.Rows) error {
			var key string
			err := r.Scan(&key)
			written[key] = true
			return err
		}})
	}
	d, err := s.dialectOf(ctx)
	if err == nil && !final {
		err = write(insertClaims, rowsOf(batch, (*change).claimRow), s.options.Lease.Milliseconds())
	} else if err == nil && d.postgres {
		err = write(updateOutcomes, rowsOf(batch, (*change).outcomeRow))
	}
	if err != nil {
		return err
	}
	durability := "{unsynced}"
	if final {
		durability = "true"
	}
	rest := slices.DeleteFunc(slices.Clone(batch), func(c *change) bool { return written[c.key] || c.isFirstClaim() })
	return write(strings.Replace(upsert, "{durability}", durability, 1), rowsOf(rest, (*change).row))
}

// rowsOf returns the rows that are not nil.
func rowsOf(batch []*change, row func(*change) []any) (rows [][]any) {
	for _, c := range batch {
		if r := row(c); r != nil {
			rows = append(rows, r)
		}
	}
	return rows
}

func (c *change) isFirstClaim() bool { return c.outcome.State == Running && c.claim.version == 1 }

// claimRow returns the values for insertClaims, or nil if that statement does not apply.
func (c *change) claimRow() []any {
	if !c.isFirstClaim() {
		return nil
	}
	j := &c.claim.job
	return []any{c.key, c.claim.id, j.Queue, null(clean(j.Task, MaxID)), null(j.Digest), j.Attempt, clean(j.Node, MaxID), null(j.Args)}
}

// outcomeRow returns the values for updateOutcomes, or nil for an outcome without a claim.
func (c *change) outcomeRow() []any {
	if c.claim.id <= noClaim {
		return nil
	}
	o := &c.outcome
	return []any{c.key, c.claim.id, o.State, null(clean(o.Next, MaxID)), encodeIfSet(c.claim.progress.Load()), encodeIfSet(o.Error), null(string(o.Result))}
}

// encodeIfSet returns v as JSON, or nil.
func encodeIfSet[T any](v *T) any {
	if v == nil {
		return nil
	}
	return encode(v)
}
