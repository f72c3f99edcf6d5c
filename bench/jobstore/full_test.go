package jobstore

import (
	"cmp"
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// The benchmarks in this file measure what a full store and its expiry cost a pool of 10 jobs at a time.
// The broker is in memory, so that it does not hide the store.

var (
	fullRecords = flag.Int("full", 500_000, "how many records the full store has")
	fullSQLite  = flag.String("sqlite", "", "the `file` of the full store; it is filled if it has no records, and kept")
	fullURL     = flag.String("postgres", "", "the `URL` of the full store; it is filled if it has no records, and kept")
	rounds      = flag.Int("rounds", 5, "how many pairs of runs the full store gets")
	runFor      = flag.Duration("run-for", 3*time.Second, "the length of each of those runs")
)

const (
	steadyEvery = 2 * time.Millisecond // the time between two jobs of a steady load, and between the records
	warmUp      = 500 * time.Millisecond
	firstSweep  = 10 * time.Second // after the start of a pool
	neverExpire = 1000 * 24 * time.Hour
)

func BenchmarkFullSQLite(b *testing.B) {
	dir := b.TempDir()
	benchmarkFull(b, open(b, "sqlite:"+cmp.Or(*fullSQLite, filepath.Join(dir, "full.db"))), func() *sql.DB {
		return open(b, "sqlite:"+filepath.Join(dir, fmt.Sprint(time.Now().UnixNano())))
	})
}

func BenchmarkFullPostgres(b *testing.B) {
	if testing.Short() {
		b.Skip("it starts a server")
	}
	url := *fullURL
	if url == "" {
		url = testenv.StartPostgres(b).URL
	}
	db := open(b, url)
	benchmarkFull(b, db, func() *sql.DB {
		schema := fmt.Sprint("empty", time.Now().UnixNano())
		exec(b, db, "CREATE SCHEMA "+schema)
		b.Cleanup(func() { _, _ = db.Exec("DROP SCHEMA " + schema + " CASCADE") })
		return open(b, url+"&search_path="+schema)
	})
}

func benchmarkFull(b *testing.B, full *sql.DB, newEmpty func() *sql.DB) {
	fillEvenly(b, full)
	b.Run("steady", func(b *testing.B) {
		p99, usual := alternate(
			func() float64 { return steadyLatency(b, full, time.Since(oldest(b, full))+firstSweep-time.Second) },
			func() float64 { return steadyLatency(b, newEmpty(), neverExpire) },
		)
		b.Logf("p99 in ms: %.2f with the full store, %.2f with an empty one", p99, usual)
		report(b, map[string]float64{"full-p99-ms": median(p99), "empty-p99-ms": median(usual), "ratio": median(p99) / median(usual)})
	})
	b.Run("expiry", func(b *testing.B) {
		before := oldest(b, full)
		keep := time.Since(before) - time.Duration(scaled(*fullRecords)/5)*steadyEvery // a fifth has expired
		rates, usual := alternate(func() float64 { return jobRate(b, full, keep) }, func() float64 { return jobRate(b, full, neverExpire) })
		b.Logf("jobs per second: %.0f during expiry, %.0f without; about %d records were deleted", rates, usual, oldest(b, full).Sub(before)/steadyEvery)
		report(b, map[string]float64{"expiring-jobs/s": median(rates), "usual-jobs/s": median(usual), "ratio": median(rates) / median(usual)})
	})
}

// alternate makes one measurement, whatever -benchtime says.
func alternate(first, second func() float64) (firsts, seconds []float64) {
	for range max(scaled(*rounds), 1) {
		firsts = append(firsts, first())
		seconds = append(seconds, second())
	}
	return firsts, seconds
}

// fillEvenly writes the records that a steady load has left. Their ids are unordered, like UUIDs.
func fillEvenly(b *testing.B, db *sql.DB) {
	s, err := jobstore.Open(b.Context(), db, jobstore.Options{})
	check(b, err)
	page, err := s.List(b.Context(), jobstore.Filter{Limit: 1})
	check(b, err)
	if len(page.Jobs) > 0 {
		return
	}
	n := scaled(*fullRecords)
	insert := fmt.Sprintf(`WITH RECURSIVE n(i) AS (SELECT CAST(1 AS BIGINT) UNION ALL SELECT i + 1 FROM n WHERE i < %d)
		INSERT INTO magne_job (id, state, version, claim, queue, task, digest, attempt, node, started, updated, args, result)
		SELECT (i * 2654435761 %% 4294967296) || '%s', 'done', 2, i, 'work', 'work', i, 1, 'worker-1', %[3]d + i * %[4]d, %[3]d + i * %[4]d,
		  '{"args":[' || i || '],"kwargs":{"to":"customer@example.com"}}', '{"sent":true}' FROM n`,
		n, idSuffix, time.Now().Add(-time.Hour-time.Duration(n)*steadyEvery).UnixMilli(), steadyEvery.Milliseconds())
	bulkInsert(b, db, insert)
}

func bulkInsert(b *testing.B, db *sql.DB, insert string) {
	if _, err := db.ExecContext(b.Context(), "SELECT version()"); err == nil { // only PostgreSQL has autovacuum
		exec(b, db, insert, "VACUUM ANALYZE", "CHECKPOINT")
		return
	}
	// With SQLite's default cache of 2,000 KiB, each row would write a page of the primary key.
	exec(b, db, "PRAGMA cache_size = -1000000; "+insert+"; PRAGMA cache_size = -2000; PRAGMA wal_checkpoint(TRUNCATE)")
}

// oldest returns the time of the oldest record, or the present if there is none.
func oldest(b *testing.B, db *sql.DB) time.Time {
	var at sql.Null[int64]
	check(b, db.QueryRowContext(b.Context(), "SELECT MIN(updated) FROM magne_job WHERE state = 'done'").Scan(&at))
	if !at.Valid {
		return time.Now()
	}
	return time.UnixMilli(at.V)
}

// startPool returns when the pool runs and, unless keep is neverExpire, has begun to delete records.
func startPool(b *testing.B, db *sql.DB, keep time.Duration, role magne.Role) *magne.Runtime {
	s, err := jobstore.Open(b.Context(), db, jobstore.Options{Keep: keep})
	check(b, err)
	m, err := magne.Start(b.Context(), magne.Options{InMemory: true, Store: (*store.Store)(s), Concurrency: 10, Logger: slog.New(slog.DiscardHandler)}, role)
	check(b, err)
	for first := oldest(b, db); keep != neverExpire && !testing.Short() && oldest(b, db).Equal(first); {
		<-time.After(50 * time.Millisecond)
	}
	return m
}

var echo = magne.Func[int, int]{Name: "work"}

func echoRole() magne.Role {
	return echo.Do(func(_ context.Context, n int) (int, error) { return n, nil })
}

func jobRate(b *testing.B, db *sql.DB, keep time.Duration) float64 {
	m := startPool(b, db, keep, echoRole())
	rate := callRate(b, m)
	check(b, m.Stop(b.Context()))
	return rate
}

// callRate returns the jobs per second of 20 callers, each of which waits for its job's result.
func callRate(b *testing.B, m *magne.Runtime) float64 {
	ctx, cancel := context.WithCancel(b.Context())
	var callers sync.WaitGroup
	var done atomic.Int64
	for range 20 {
		callers.Go(func() {
			for ctx.Err() == nil {
				if _, err := echo.Call(ctx, m, 1); err == nil {
					done.Add(1)
				}
			}
		})
	}
	<-time.After(scaled(warmUp))
	done.Store(0)
	began := time.Now()
	<-time.After(scaled(*runFor))
	rate := float64(done.Load()) / time.Since(began).Seconds()
	cancel()
	callers.Wait()
	return rate
}

// steadyLatency returns the 99th percentile of the milliseconds from when a job is due to be sent until it starts.
func steadyLatency(b *testing.B, db *sql.DB, keep time.Duration) float64 {
	unmeasured := int(scaled(warmUp) / steadyEvery)
	waits := make([]float64, unmeasured+int(scaled(*runFor)/steadyEvery))
	var began time.Time
	var running sync.WaitGroup
	running.Add(len(waits))
	due := func(i int) time.Time { return began.Add(time.Duration(i) * steadyEvery) }
	work := magne.Job[int]{Name: "work"}
	m := startPool(b, db, keep, work.Do(func(_ context.Context, i int) error {
		waits[i] = time.Since(due(i)).Seconds() * 1000
		running.Done()
		return nil
	}))
	began = time.Now()
	for i := range waits {
		<-time.After(time.Until(due(i)))
		_, err := work.Send(b.Context(), m, i)
		check(b, err)
	}
	running.Wait()
	check(b, m.Stop(b.Context()))
	measured := slices.Sorted(slices.Values(waits[unmeasured:]))
	return measured[len(measured)*99/100]
}
