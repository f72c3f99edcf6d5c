//go:build drivers

package jobstore

import (
	"database/sql"
	"path/filepath"
	"testing"

	_ "github.com/mattn/go-sqlite3"

	"github.com/magne-actors/magne-actors/internal/outbox"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// `make drivers` runs these tests. They have a build tag because go-sqlite3 needs a C compiler, and is
// slow to compile.

func allCases() []storetest.Case { return append(storetest.Cases(), ownCases()...) }

func TestDriverGoSQLite3(t *testing.T) {
	cases := append(allCases(), storetest.Case{Name: "outbox", Run: func(t *testing.T, db *sql.DB) { testOutbox(t, db, outbox.SQLiteSchema) }})
	storetest.Run(t, cases, func(t *testing.T) *sql.DB {
		return openWith(t, "sqlite3", filepath.Join(t.TempDir(), "jobs.db")+"?_journal_mode=WAL&_txlock=immediate&_synchronous=FULL")
	})
}

func TestDriverPQ(t *testing.T) {
	url := testenv.StartPostgres(t).URL
	admin := storetest.Open(t, url)
	storetest.Run(t, allCases(), func(t *testing.T) *sql.DB { return openWith(t, "postgres", url+storetest.NewSchema(t, admin)) })
}
