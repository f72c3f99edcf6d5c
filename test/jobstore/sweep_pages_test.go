package jobstore

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestSweepMakesProgressIfLargePagesFail has a trigger that fails every statement that deletes both of
// two records.
func TestSweepMakesProgressIfLargePagesFail(t *testing.T) {
	t.Parallel()
	db := storetest.Open(t, "sqlite:"+filepath.Join(t.TempDir(), "jobs.db"))
	must(jobstore.Open(t.Context(), db, jobstore.Options{}))(t)
	storetest.Fill(t, db, "j", 60, jobstore.Done, "n", "NULL")
	storetest.Exec(t, db, `CREATE TRIGGER refuse AFTER DELETE ON magne_job WHEN old.id = 'j15' AND (SELECT at FROM first) = unixepoch('subsec')
		BEGIN SELECT RAISE(ABORT, 'too slow'); END`)
	storetest.Exec(t, db, "CREATE TABLE first (at)")
	storetest.Exec(t, db, "CREATE TRIGGER note AFTER DELETE ON magne_job WHEN old.id = 'j1' BEGIN INSERT INTO first VALUES (unixepoch('subsec')); END")
	storetest.Start(t, db, jobstore.Options{Keep: time.Second})
	testenv.Eventually(t, "all records are deleted", func() bool { return storetest.CountRows(t, db, "magne_job") == 0 })
}
