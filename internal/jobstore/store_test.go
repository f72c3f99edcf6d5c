package jobstore_test

import (
	"database/sql"
	"path/filepath"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestSQLite(t *testing.T) {
	t.Parallel()
	storetest.Run(t, storetest.Cases(), func(t *testing.T) *sql.DB {
		return storetest.Open(t, "sqlite:"+filepath.Join(t.TempDir(), "jobs.db"))
	})
}

func TestPostgres(t *testing.T) {
	t.Parallel()
	url := testenv.StartPostgres(t).URL
	admin := storetest.Open(t, url)
	storetest.Run(t, storetest.Cases(), func(t *testing.T) *sql.DB {
		return storetest.Open(t, url+storetest.NewSchema(t, admin))
	})
}
