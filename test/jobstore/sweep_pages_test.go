package jobstore

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// TestSweepMakesProgressIfLargePagesFail has a trigger that fails every statement that deletes both of
// two records.
func TestSweepMakesProgressIfLargePagesFail(t *testing.T) {
	t.Parallel()
	db := Open(t, "sqlite:"+filepath.Join(t.TempDir(), "jobs.db"))
	must(store.Open(t.Context(), db, store.Options{}))(t)
	Fill(t, db, "j", 60, store.Done, "n", "NULL")
	Exec(t, db, `CREATE TRIGGER refuse AFTER DELETE ON magne_job WHEN old.id = 'j15' AND (SELECT at FROM first) = unixepoch('subsec')
		BEGIN SELECT RAISE(ABORT, 'too slow'); END`)
	Exec(t, db, "CREATE TABLE first (at)")
	Exec(t, db, "CREATE TRIGGER note AFTER DELETE ON magne_job WHEN old.id = 'j1' BEGIN INSERT INTO first VALUES (unixepoch('subsec')); END")
	Start(t, db, store.Options{Keep: time.Second})
	testenv.Eventually(t, "all records are deleted", func() bool { return CountRows(t, db, "magne_job") == 0 })
}
