package jobstore

import (
	"context"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/internal/database"
)

func TestSweepPausesUnlessItIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for finished, want := range map[int64]time.Duration{100: 2 * time.Millisecond, 2000: 0} {
			var s Store
			s.pace.recent.Store(finished)
			began := time.Now()
			if err := s.pauseSweep(t.Context(), time.Millisecond); err != nil || time.Since(began) != want {
				t.Errorf("%d jobs ahead: got a pause of %v and %v, want %v", finished, time.Since(began), err, want)
			}
		}
	})
}

func TestIdleSweepsSlowDownOnlyIfRecordsAreKeptLong(t *testing.T) {
	for keep, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Minute: 6 * time.Second, time.Hour: time.Minute} {
		s := &Store{options: Options{Keep: keep, KeepFailed: time.Hour}}
		var wait time.Duration
		for range 10 {
			wait = s.idleInterval(wait)
		}
		if wait != want {
			t.Errorf("keep %v: got %v, want %v", keep, wait, want)
		}
	}
}

func storeToSweep(t *testing.T) *Store {
	t.Helper()
	db, err := database.Open("sqlite:"+filepath.Join(t.TempDir(), "jobs.db"), database.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	s, err := Open(t.Context(), db, Options{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// addExpired adds records with results of that many bytes.
func addExpired(t *testing.T, s *Store, records, bytes int) {
	t.Helper()
	const insert = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?)
		INSERT INTO magne_job (id, state, version, claim, updated, result) SELECT hex(randomblob(8)), 'done', 1, 1, 1, printf('%*s', ?, '') FROM n`
	if _, err := s.db.ExecContext(t.Context(), insert, records, bytes); err != nil {
		t.Fatal(err)
	}
}

func TestSweepRunsACheckpointOnlyForALongLog(t *testing.T) {
	for bytes, want := range map[int]bool{10: false, longLog * 2048: true} {
		s := storeToSweep(t)
		addExpired(t, s, 1, bytes)
		if deleted, err := s.Sweep(t.Context()); deleted != 1 || err != nil {
			t.Fatalf("got %d deleted records and %v, want 1", deleted, err)
		}
		var busy, pages, copied int
		err := s.db.QueryRowContext(t.Context(), "PRAGMA wal_checkpoint(NOOP)").Scan(&busy, &pages, &copied)
		if got := copied > 0; got != want || err != nil {
			t.Errorf("a checkpoint of %d pages: got %v and %v, want %v", pages, got, err, want)
		}
	}
}

func TestSweepRepeatsSoonOnlyAfterManyRecords(t *testing.T) {
	for records, want := range map[int]time.Duration{busyRows - 1: 10 * time.Second, busyRows: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s := storeToSweep(t)
			addExpired(t, s, records, 10)
			var sweeper sync.WaitGroup
			defer sweeper.Wait()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			sweeper.Go(func() { s.keepSweeping(ctx) })
			untilSweep := func() time.Duration {
				began := time.Now()
				s.pace.recent.Store(1) // each sweep resets it
				for s.pace.recent.Load() > 0 {
					<-time.After(time.Second)
					synctest.Wait()
				}
				return time.Since(began)
			}
			untilSweep()
			if got := untilSweep(); got != want {
				t.Errorf("the next sweep after %d records: got %v, want %v", records, got, want)
			}
		})
	}
}
