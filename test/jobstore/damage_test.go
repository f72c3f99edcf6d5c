package jobstore

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/database/dbfault"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// This file tests that an instance does not forget the damage that SQLite reports.

// clearRootPage damages a table or an index of a database that nothing has open.
func clearRootPage(t *testing.T, path, name string) {
	t.Helper()
	var page, size int
	db := storetest.Open(t, "sqlite:"+path)
	want(t, "query", db.QueryRowContext(t.Context(), "SELECT rootpage, page_size FROM sqlite_schema, pragma_page_size WHERE name = ?", name).Scan(&page, &size), nil)
	want(t, "close", db.Close(), nil)
	data := must(os.ReadFile(path))(t)
	clear(data[(page-1)*size : page*size])
	want(t, "damage "+name, os.WriteFile(path, data, 0o600), nil)
}

func damageOf(s *jobstore.Store) error { return s.Damage() }

func TestEachKindOfStatementNotesDamage(t *testing.T) {
	t.Parallel()
	for name, use := range map[string]func(*testing.T, *jobstore.Store){
		"read":   func(t *testing.T, s *jobstore.Store) { _, _ = s.Get(t.Context(), "a") },
		"list":   func(t *testing.T, s *jobstore.Store) { _, _ = s.List(t.Context(), jobstore.Filter{}) },
		"signal": func(t *testing.T, s *jobstore.Store) { _, _ = s.Signal(t.Context(), "a", "paid", []byte("1")) },
		"cancel": func(t *testing.T, s *jobstore.Store) { _, _ = s.Cancel(t.Context(), "a") },
		"claim": func(t *testing.T, s *jobstore.Store) {
			var writer sync.WaitGroup
			writer.Go(func() { _ = s.Run(t.Context()) })
			t.Cleanup(writer.Wait)
			_, _, _ = s.Claim(t.Context(), jobstore.Job{ID: "a", Queue: "q"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "jobs.db")
			db := storetest.Open(t, "sqlite:"+path)
			must(must(jobstore.Open(t.Context(), db, jobstore.Options{}))(t).Cancel(t.Context(), "a"))(t)
			want(t, "close", db.Close(), nil)
			clearRootPage(t, path, "magne_job")
			s := must(jobstore.Open(t.Context(), storetest.Open(t, "sqlite:"+path), jobstore.Options{}))(t)
			want(t, "damage before the use", damageOf(s), nil)
			use(t, s)
			testenv.Eventually(t, "the damage is noted", func() bool { return dbfault.IsDamaged(damageOf(s)) })
		})
	}
}

func TestALockedFileIsNotDamaged(t *testing.T) {
	t.Parallel()
	testenv.Slow(t)
	url := "sqlite:" + filepath.Join(t.TempDir(), "jobs.db")
	s := must(jobstore.Open(t.Context(), storetest.Open(t, url), jobstore.Options{}))(t)
	tx := must(storetest.Open(t, url).BeginTx(t.Context(), nil))(t)
	if _, err := s.Cancel(t.Context(), "a"); err == nil {
		t.Error("got no error, want a locked database")
	}
	want(t, "roll back", tx.Rollback(), nil)
	want(t, "damage", damageOf(s), nil)
}

// breakLongValues damages the links between the pages of values that consist of the letter x.
func breakLongValues(t *testing.T, path string) {
	t.Helper()
	data := must(os.ReadFile(path))(t)
	size := int(binary.BigEndian.Uint16(data[16:]))
	for page := range slices.Chunk(data, size) {
		if bytes.Count(page, []byte("x")) >= size-4 {
			binary.BigEndian.PutUint32(page, 1<<30)
		}
	}
	want(t, "damage the values", os.WriteFile(path, data, 0o600), nil)
}

// New jobs do not use the damaged pages, so they keep running.
func TestAnInstanceStaysDegradedAfterDamage(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, defaultSetup())
	path := filepath.Join(a.Data(), "jobs.db")
	a.Look(0, "publish", "--id", "large", "hello", strconv.Quote(strings.Repeat("x", 20_000)))
	a.Look(0, "job", "wait", "--timeout", "1h", "large")
	a.Stop()
	intact := must(os.ReadFile(path))(t)
	staysDegraded := func() {
		t.Helper()
		awaitWarning(a, "store_lost")
		runJob(a, "during")
		instance.Contains(t, a.Look(1, "status"), "DEGRADED", "store_lost", "is damaged", "`magne-actors backup`", "docs/deploy.md#backup-and-restore")
		a.Says(`"warning raised","kind":"store_lost"`)
		a.Stop()
		want(t, "restore", os.WriteFile(path, intact, 0o600), nil)
	}

	breakLongValues(t, path)
	a.Again(t, defaultSetup())
	a.Listening()
	instance.Contains(t, instance.Command(t, nil, "job", "status", "large", "--socket", a.Socket).Stderr, "malformed")
	staysDegraded()

	clearRootPage(t, path, "magne_suspended_due") // the search for due jobs reads this index
	a.Again(t, defaultSetup())
	staysDegraded()

	a.Again(t, defaultSetup())
	a.Healthy()
	a.Look(0, "job", "status", "large")
	runJob(a, "after")
	instance.Contains(t, a.Look(0, "status"), "HEALTHY")
}
