package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"slices"
	"time"
)

// This file finds the old rows of a table. It reads their keys from an index with a plain query, and
// sweep_page.go then changes the rows by key. PostgreSQL would compile a single statement that does
// both, which takes 0.5 s in a large store.

const (
	scanRows = 1000 // the keys that one query reads
	// maxScanRows applies while the sweep is behind. It also limits a page, for which claims wait in SQLite.
	maxScanRows = 2 * batchRows

	// A scan continues where the last one has ended, and so does not see the rows that have stayed, such as
	// those of sleeping jobs. It starts from the beginning again after rereadPerRow for each of them.
	rereadPerRow = 20 * time.Millisecond
	rereadLatest = time.Hour
)

// scan describes a change of the rows that were last updated before a time.
type scan struct {
	table, key string
	indexed    string // selects the rows for which an index has the order of the column updated
	before     int64
	likely     string // a cheap condition that each row to change meets
	change     string // the beginning of a DELETE or UPDATE
	condition  string // the exact condition
	withSteps  bool   // the rows are records, whose steps are deleted first
}

// cursor is the position of a scan, which lasts from one sweep to the next. The zero value is due to
// start from the beginning.
type cursor struct {
	after int64 // the rows that were updated until then have been seen

	began   time.Time // when it last started from the beginning
	reading bool      // it has not reached the end since then
	stayed  int       // the rows that it has seen until it reached the end, and has not changed
	refused bool      // one of them was likely, but did not meet the exact condition
	shrunk  int       // how often the pages have been halved because a statement has failed
}

// due reports whether the cursor has to start from the beginning.
func (c *cursor) due(now time.Time, earliest, latest time.Duration) bool {
	return !c.reading && now.Sub(c.began) >= min(max(time.Duration(c.stayed)*rereadPerRow, earliest), latest)
}

func (c *cursor) restart(now time.Time) {
	*c = cursor{after: math.MinInt64, began: now, reading: true, shrunk: c.shrunk}
}

// candidate is a row that a scan has read. Its key is empty unless the row is likely to change.
type candidate struct {
	updated int64
	key     string
}

// advance applies a scan to the rows after the cursor, and returns how many have changed. After an
// error, the next call continues at the same place.
func (s *Store) advance(ctx context.Context, sc *scan, c *cursor) (changed int, err error) {
	for more := true; more; {
		began := time.Now()
		var found []candidate
		if found, more, err = s.nextCandidates(ctx, sc, c.after); err != nil {
			return changed, err
		}
		if len(found) == 0 {
			break
		}
		var keys []string
		for _, f := range found {
			if f.key != "" {
				keys = append(keys, f.key)
			}
		}
		if more {
			if err := s.pauseScan(ctx, time.Since(began), len(keys), len(found)); err != nil {
				return changed, err
			}
		}
		n, err := s.changeInPages(ctx, sc, c, keys)
		changed += n
		if err != nil {
			return changed, err
		}
		c.after = found[len(found)-1].updated
		if c.reading {
			c.stayed += len(found) - n
			c.refused = c.refused || n < len(keys)
		}
	}
	c.reading = false
	return changed, nil
}

// nextCandidates reads the rows that follow a time. The index does not order the rows of one millisecond,
// so it returns either all of those or none.
func (s *Store) nextCandidates(ctx context.Context, sc *scan, after int64) (found []candidate, more bool, err error) {
	limit := min(max(scanRows, s.pace.behindBy()), maxScanRows)
	found, err = s.readCandidates(ctx, sc, fmt.Sprintf("updated > %d AND updated < %d ORDER BY updated LIMIT %d", after, sc.before, limit))
	if err != nil || len(found) < limit {
		return found, false, err
	}
	last := found[len(found)-1].updated
	found = found[:slices.IndexFunc(found, func(f candidate) bool { return f.updated == last })]
	if len(found) == 0 {
		found, err = s.readCandidates(ctx, sc, fmt.Sprint("updated = ", last))
	}
	return found, true, err
}

func (s *Store) readCandidates(ctx context.Context, sc *scan, where string) (found []candidate, err error) {
	err = s.read(ctx, statement{
		sql: fmt.Sprintf("SELECT updated, CASE WHEN %s THEN %s ELSE '' END FROM %s WHERE %s AND %s", sc.likely, sc.key, sc.table, sc.indexed, where),
		row: func(r *sql.Rows) error {
			var f candidate
			err := r.Scan(&f.updated, &f.key)
			found = append(found, f)
			return err
		},
	})
	return found, err
}
