package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func succeed(t *testing.T, s *jobstore.Store, id string) {
	t.Helper()
	want(t, "the outcome of "+id+" is written", storetest.Finish(s, storetest.Claim(t, s, jobstore.Job{ID: id}, jobstore.Run), jobstore.Outcome{State: jobstore.Done}), true)
}

// testPreparedStatements uses one connection, because PostgreSQL lists the prepared statements of each.
func testPreparedStatements(t *testing.T, server *testenv.Database) {
	storetest.Exec(t, storetest.Open(t, server.URL), "CREATE DATABASE prepared")
	url := server.URL + "&dbname=prepared"
	own := must(sql.Open("pgx", url))(t)
	t.Cleanup(func() { _ = own.Close() })
	const writes = "pg_prepared_statements WHERE statement ~ '^(WITH written AS .)?INSERT INTO magne_job'"
	for name, db := range map[string]*sql.DB{"program": storetest.Open(t, url), "library": own} {
		db.SetMaxOpenConns(1)
		s := storetest.Start(t, db, jobstore.Options{})
		succeed(t, s, name+"1")
		want(t, name+": prepared statements", storetest.CountRows(t, db, writes), 2)
		storetest.Exec(t, db, "DEALLOCATE ALL") // as a pooler does
		succeed(t, s, name+"2")
		succeed(t, s, name+"3")
		var left int // the text is new, because pgx would still expect the earlier query to be prepared
		if err := db.QueryRowContext(t.Context(), "SELECT COUNT(*) + 0 FROM "+writes).Scan(&left); err != nil || left != 0 {
			t.Errorf("%s: got %d prepared statements and %v after they were lost, want none", name, left, err)
		}
	}
	chosen := storetest.Open(t, url+"&default_query_exec_mode=exec")
	chosen.SetMaxOpenConns(1)
	succeed(t, storetest.Start(t, chosen, jobstore.Options{}), "chosen")
	want(t, "prepared statements if the URL chooses a mode", storetest.CountRows(t, chosen, writes), 0)
}

// testClaimsBesideOutcomes holds up one outcome with a lock. The others then form a large batch.
func testClaimsBesideOutcomes(t *testing.T, server *testenv.Database) {
	storetest.Exec(t, storetest.Open(t, server.URL), "CREATE DATABASE beside")
	db := storetest.Open(t, server.URL+"&dbname=beside")
	s := storetest.Start(t, db, jobstore.Options{})
	slow := storetest.Claim(t, s, jobstore.Job{ID: "slow"}, jobstore.Run)
	tx := must(db.BeginTx(t.Context(), nil))(t)
	must(tx.ExecContext(t.Context(), "SELECT 1 FROM magne_job FOR UPDATE"))(t)
	var outcomes sync.WaitGroup
	end := func(c *jobstore.Claim) {
		outcomes.Add(1)
		s.Finish(c, jobstore.Outcome{State: jobstore.Done, Result: []byte(`"a\\b"`)}, func(bool) { outcomes.Done() })
	}
	end(slow)
	testenv.Eventually(t, "the outcome waits for the lock", func() bool {
		return storetest.CountRows(t, db, "pg_stat_activity WHERE datname = 'beside' AND wait_event_type = 'Lock'") == 1
	})
	for i := range 40 {
		end(storetest.Claim(t, s, jobstore.Job{ID: fmt.Sprint(i)}, jobstore.Run))
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
	outcomes.Wait()
	want(t, "finished records", storetest.CountRows(t, db, `magne_job WHERE state = 'done' AND result = '"a\\b"' AND until IS NULL`), 41)
}

func TestSQLiteSyncsOutcomesAndGetsItsConnectionBack(t *testing.T) {
	t.Parallel()
	db := storetest.Open(t, "sqlite:"+filepath.Join(t.TempDir(), "jobs.db"))
	s := must(jobstore.Open(t.Context(), db, jobstore.Options{}))(t)
	const note = " ON magne_job BEGIN INSERT INTO writes SELECT new.state, synchronous FROM pragma_synchronous; END"
	storetest.Exec(t, db, "CREATE TABLE writes (state, synchronous); CREATE TRIGGER inserted AFTER INSERT"+note+"; CREATE TRIGGER updated AFTER UPDATE"+note)
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() { _ = s.Run(ctx) })
	for i := range 3 {
		succeed(t, s, fmt.Sprint(i))
	}
	storetest.Claim(t, s, jobstore.Job{ID: "last"}, jobstore.Run)
	stop()
	writer.Wait()
	want(t, "connections in use", db.Stats().InUse, 0)
	want(t, "synced outcomes", storetest.CountRows(t, db, "writes WHERE state = 'done' AND synchronous = 2"), 3)
	want(t, "claims that are not synced", storetest.CountRows(t, db, "writes WHERE state = 'running' AND synchronous = 1"), 4)
	for range db.Stats().Idle {
		conn := must(db.Conn(t.Context()))(t)
		defer conn.Close() // only at the end, so that each round gets another connection
		var level int
		if err := conn.QueryRowContext(t.Context(), "PRAGMA synchronous").Scan(&level); err != nil || level != 2 {
			t.Errorf("got a connection with synchronous = %d and %v, want 2", level, err)
		}
	}
}
