package jobstore

import (
	"database/sql"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// noteCommits records the value that synchronous_commit has when each write is committed.
const noteCommits = `CREATE TABLE commits (what TEXT, setting TEXT);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  INSERT INTO commits VALUES (COALESCE(to_jsonb(NEW)->>'state', to_jsonb(NEW)->>'name', 'suspended'), current_setting('synchronous_commit'));
  RETURN NULL;
END $$`

func testSynchronousCommit(t *testing.T, url string, admin *sql.DB) {
	for setting, durable := range map[string]string{"off": "on", "local": "local", "remote_apply": "remote_apply"} {
		t.Run(setting, func(t *testing.T) {
			db := storetest.Open(t, url+storetest.NewSchema(t, admin)+"&synchronous_commit="+setting)
			db.SetMaxOpenConns(1)
			s := storetest.Start(t, db, jobstore.Options{})
			storetest.Exec(t, db, noteCommits)
			for _, table := range []string{"magne_job", "magne_step", "magne_suspended"} {
				storetest.Exec(t, db, "CREATE CONSTRAINT TRIGGER note AFTER INSERT OR UPDATE ON "+table+" INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note()")
			}
			c := storetest.Claim(t, s, jobstore.Job{ID: "a", Queue: "q"}, jobstore.Run)
			must(s.RecordStep(t.Context(), c, jobstore.StepKey{Kind: jobstore.StepFunction, Name: "charge"}, 1, []byte("1")))(t)
			storetest.Suspend(s, c, jobstore.StepSleep, "s", time.Hour)
			storetest.Finish(s, storetest.Claim(t, s, jobstore.Job{ID: "b", Queue: "q"}, jobstore.Run), jobstore.Outcome{State: jobstore.Done})
			must(s.Cancel(t.Context(), "c"))(t)

			for _, what := range []string{"step:charge", "suspended", "done", "cancelled"} {
				want(t, what+" is committed with "+durable, storetest.CountRows(t, db, "commits WHERE what = '"+what+"' AND setting = '"+durable+"'"), 1)
			}
			want(t, "claims that wait for the disk", storetest.CountRows(t, db, "commits WHERE what = 'running' AND setting <> 'off'"), 0)
			want(t, "the connection keeps its setting", storetest.CountRows(t, db, "pg_settings WHERE name = 'synchronous_commit' AND setting = '"+setting+"'"), 1)
		})
	}
}

func testCrashWithoutSynchronousCommit(t *testing.T, server *testenv.Database) {
	admin := storetest.Open(t, server.URL)
	url := server.URL + storetest.NewSchema(t, admin)
	must(jobstore.Open(t.Context(), storetest.Open(t, url), jobstore.Options{}))(t)
	storetest.Exec(t, admin, "ALTER DATABASE postgres SET synchronous_commit = off")
	server.Restart("-c", "wal_writer_delay=10s") // so that nothing else writes the log before the crash

	s := storetest.Start(t, storetest.Open(t, url), jobstore.Options{})
	const jobs = 5
	for i := range jobs {
		c := storetest.Claim(t, s, jobstore.Job{ID: strconv.Itoa(i), Queue: "q"}, jobstore.Run)
		want(t, "suspended", storetest.Suspend(s, c, jobstore.StepSleep, "s", time.Hour), true)
	}
	pid, _, _ := strings.Cut(string(must(os.ReadFile(filepath.Join(server.Dir(), "postmaster.pid")))(t)), "\n")
	postgres := must(os.FindProcess(must(strconv.Atoi(pid))(t)))(t)
	want(t, "immediate shutdown", postgres.Signal(syscall.SIGQUIT), nil)
	server.Restart()

	db := storetest.Open(t, url)
	for _, table := range []string{"magne_job WHERE state = 'waiting'", "magne_step", "magne_suspended"} {
		want(t, "rows in "+table, storetest.CountRows(t, db, table), jobs)
	}
}
