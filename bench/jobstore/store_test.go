package jobstore

import (
	"context"
	"crypto/rand"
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
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

var (
	records   = flag.Int("records", 2000, "how many records the store has during the queries")
	expiryFor = flag.Duration("expiry", 20*time.Second, "how long records are written while they expire")
)

func BenchmarkSQLite(b *testing.B) {
	dir := b.TempDir()
	db := open(b, "sqlite:"+filepath.Join(dir, "jobs.db"))
	db.SetMaxOpenConns(1) // the larger cache applies to one connection, and only speeds up the filling
	exec(b, db, "PRAGMA cache_size = -1000000")
	fill(b, db)
	check(b, db.Close())
	benchmarkFilled(b, open(b, "sqlite:"+filepath.Join(dir, "jobs.db")))
	b.Run("expiry", func(b *testing.B) {
		benchmarkExpiry(b, open(b, "sqlite:"+filepath.Join(dir, "expiry.db")), "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size")
	})
}

func BenchmarkPostgres(b *testing.B) {
	if testing.Short() {
		b.Skip("it starts a server")
	}
	url := testenv.StartPostgres(b).URL
	db := open(b, url)
	fill(b, db)
	exec(b, db, "VACUUM ANALYZE", "CHECKPOINT") // as autovacuum would have done while the records accumulated
	benchmarkFilled(b, db)
	b.Run("expiry", func(b *testing.B) {
		// Records are kept for a second instead of a day, so autovacuum has to be more frequent too.
		exec(b, db, "CREATE SCHEMA IF NOT EXISTS expiry", "ALTER SYSTEM SET autovacuum_naptime = 1", "SELECT pg_reload_conf()")
		benchmarkExpiry(b, open(b, url+"&search_path=expiry"), "SELECT pg_total_relation_size('magne_job')")
	})
}

// fill writes the records with one statement. Their ids are unordered, like UUIDs, and each hundred
// have the same time. One in twenty has failed, all of one task. The rare task, queue and state have
// only the oldest records, which is the worst case for a list that starts with the newest.
func fill(b *testing.B, db *sql.DB) {
	_, err := jobstore.Open(b.Context(), db, jobstore.Options{})
	check(b, err)
	exec(b, db, fmt.Sprintf(`WITH RECURSIVE n(i) AS (SELECT CAST(1 AS BIGINT) UNION ALL SELECT i + 1 FROM n WHERE i < %d)
		INSERT INTO magne_job (id, state, version, claim, queue, task, digest, attempt, node, started, updated, args, result)
		SELECT (i * 2654435761 %% 4294967296) || '%s', CASE WHEN i <= 10 THEN 'cancelled' WHEN i %% 20 = 0 THEN 'failed' ELSE 'done' END, 2, i,
		  CASE WHEN i <= 10 THEN 'rare' WHEN i %% 20 = 0 THEN 'hooks' ELSE 'mail' END, CASE WHEN i <= 10 THEN 'rare' WHEN i %% 20 = 0 THEN 'call' ELSE 'send' END,
		  i, 1, 'worker-1', %[3]d + i / 100, %[3]d + i / 100, '{"args":[' || i || '],"kwargs":{"to":"customer@example.com"}}', '{"sent":true}' FROM n`,
		*records, idSuffix, time.Now().Add(-time.Hour).UnixMilli()))
}

const idSuffix = "-0000-4000-8000-0000000000"

func benchmarkFilled(b *testing.B, db *sql.DB) {
	s, err := jobstore.Open(b.Context(), db, jobstore.Options{})
	check(b, err)
	benchmarkQuery(b, "lookup", func(n int) error {
		id := fmt.Sprint(int64(1+n*7919%*records)*2654435761%(1<<32), idSuffix)
		r, err := s.Get(b.Context(), id)
		if err == nil && r.State == jobstore.Unknown {
			return fmt.Errorf("there is no record %q", id)
		}
		return err
	})
	for _, l := range []struct {
		name   string
		filter jobstore.Filter
	}{
		{"all", jobstore.Filter{}},
		{"since", jobstore.Filter{Since: time.Now().Add(-2 * time.Hour)}},
		{"common-state", jobstore.Filter{State: jobstore.Done}},
		{"rare-state", jobstore.Filter{State: jobstore.Cancelled}},
		{"common-task", jobstore.Filter{Task: "send"}},
		{"rare-task", jobstore.Filter{Task: "rare"}},
		{"common-queue", jobstore.Filter{Queue: "mail"}},
		{"rare-queue", jobstore.Filter{Queue: "rare"}},
		{"state-and-task-without-match", jobstore.Filter{State: jobstore.Failed, Task: "send"}},
		{"state-and-queue-without-match", jobstore.Filter{State: jobstore.Done, Queue: "hooks"}},
		{"task-and-queue", jobstore.Filter{Task: "call", Queue: "hooks"}},
		{"id-prefix", jobstore.Filter{IDPrefix: "2"}},
		{"id-prefix-and-state", jobstore.Filter{IDPrefix: "2", State: jobstore.Failed}},
	} {
		benchmarkQuery(b, "list/"+l.name, func(int) error { _, err := s.List(b.Context(), l.filter); return err })
	}
	benchmarkRequests(b, s)
}

// benchmarkRequests lists and counts as an application does, through a broker and an instance.
func benchmarkRequests(b *testing.B, s *jobstore.Store) {
	ctx := b.Context()
	mail := magne.Job[int]{Name: "mail"}.Do(func(context.Context, int) error { return nil })
	m, err := magne.Start(ctx, magne.Options{InMemory: true, Store: (*store.Store)(s), Logger: slog.New(slog.DiscardHandler)}, mail, magne.Job[int]{Name: "hooks"})
	check(b, err)
	for _, limit := range []int{50, jobstore.MaxLimit} {
		benchmarkQuery(b, fmt.Sprint("request/list-", limit), func(int) error { _, err := magne.List(ctx, m, store.Filter{Queue: "mail", Limit: limit}); return err })
	}
	for _, queue := range []string{"mail", "hooks"} { // all jobs of the first are done, and all of the second have failed
		benchmarkQuery(b, "request/counts-"+queue, func(int) error { _, err := magne.Counts(ctx, m, queue); return err })
	}
	check(b, m.Stop(ctx))
}

// benchmarkQuery reports the median and the longest time of a query. It repeats the query eleven
// times in each iteration, because PostgreSQL may change the plan after the fifth.
func benchmarkQuery(b *testing.B, name string, query func(n int) error) {
	b.Run(name, func(b *testing.B) {
		var millis []float64
		for b.Loop() {
			for range 11 {
				began := time.Now()
				check(b, query(len(millis)))
				millis = append(millis, time.Since(began).Seconds()*1000)
			}
		}
		report(b, map[string]float64{"median-ms": median(millis), "max-ms": slices.Max(millis)})
	})
}

var uniqueKeys = flag.Bool("unique", false, "give each job of the benchmark expiry its own unique key")

// benchmarkExpiry writes records as fast as the store accepts them, and keeps each for a second. If
// nothing were deleted, the size would double between the middle and the end.
func benchmarkExpiry(b *testing.B, db *sql.DB, sizeQuery string) {
	s, err := jobstore.Open(b.Context(), db, jobstore.Options{Keep: time.Second})
	check(b, err)
	ctx, cancel := context.WithCancel(b.Context())
	var all sync.WaitGroup
	defer func() { cancel(); all.Wait() }()
	var written atomic.Int64
	all.Go(func() { _ = s.Run(ctx) })
	for range 100 {
		all.Go(func() {
			for ctx.Err() == nil {
				job := jobstore.Job{ID: rand.Text(), Queue: "mail", Task: "send"}
				if *uniqueKeys {
					job.Key = job.ID
				}
				if c, _, err := s.Claim(ctx, job); err == nil {
					s.Finish(c, jobstore.Outcome{State: jobstore.Done}, func(bool) { written.Add(1) })
				} else if ctx.Err() == nil {
					b.Error(err)
					return
				}
			}
		})
	}
	var sizes [2]float64
	var left float64
	for i := range sizes { // one measurement, whatever -benchtime says
		<-time.After(scaled(*expiryFor) / 2)
		check(b, db.QueryRowContext(ctx, sizeQuery).Scan(&sizes[i]))
	}
	check(b, db.QueryRowContext(ctx, "SELECT COUNT(*) FROM magne_job").Scan(&left))
	report(b, map[string]float64{"written": float64(written.Load()), "left": left, "MiB": sizes[1] / (1 << 20), "end/middle": sizes[1] / sizes[0]})
}

// scaled makes a size or a duration small with -short, which only checks that the benchmarks work.
func scaled[T int | time.Duration](full T) T {
	if testing.Short() {
		return full / 40
	}
	return full
}

// report replaces the time of an iteration, which says nothing here, with the given figures.
func report(b *testing.B, figures map[string]float64) {
	b.ReportMetric(0, "ns/op")
	for unit, value := range figures {
		b.ReportMetric(value, unit)
	}
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

func open(b *testing.B, url string) *sql.DB {
	b.Helper()
	database.UseFdatasync() // as the program does
	db, err := database.Open(url, database.Options{})
	check(b, err)
	b.Cleanup(func() { _ = db.Close() })
	return db
}

func exec(b *testing.B, db *sql.DB, statements ...string) {
	b.Helper()
	for _, statement := range statements {
		_, err := db.ExecContext(b.Context(), statement)
		check(b, err)
	}
}

func check(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
