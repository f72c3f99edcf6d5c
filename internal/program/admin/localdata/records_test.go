package localdata

import (
	"database/sql"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/store"
)

// The beginnings of statements that fill a store.
const (
	addRecord  = "INSERT INTO magne_job (version, claim, updated, id, state, task) VALUES "
	addStep    = "INSERT INTO magne_step (job, name, number, at) VALUES "
	addMessage = "INSERT INTO magne_suspended (claim, queue, retry, message, job, kind, due) VALUES "
)

// newStore returns the database of a job store, after the statements.
func newStore(t *testing.T, statements ...string) *sql.DB {
	t.Helper()
	db, err := database.Open("sqlite:"+filepath.Join(t.TempDir(), StoreName), database.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	if _, err := store.Open(t.Context(), db, store.Options{}); err != nil {
		t.Fatal(err)
	}
	execute(t, db, statements...)
	return db
}

func execute(t *testing.T, db *sql.DB, statements ...string) {
	t.Helper()
	for _, s := range statements {
		if _, err := db.ExecContext(t.Context(), s); err != nil {
			t.Fatalf("%s: %v", s, err)
		}
	}
}

// wantContents compares all records, steps and messages of a store, in alphabetical order.
func wantContents(t *testing.T, name string, db *sql.DB, want ...any) {
	t.Helper()
	got, err := query(t.Context(), db, `SELECT id || ': ' || state || ' ' || COALESCE(task, 'without a task') FROM magne_job
		UNION ALL SELECT job || ': step ' || number || ' ' || name FROM magne_step
		UNION ALL SELECT job || ': message due at ' || due FROM magne_suspended
		UNION ALL SELECT job || ': limited by ' || waits_for FROM magne_backlog ORDER BY 1`)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got.keys()); diff != "" {
		t.Errorf("the %s store (-want +got):\n%s", name, diff)
	}
}

func move(t *testing.T, from, to *sql.DB) MovedRecords {
	t.Helper()
	moved, err := MoveRecords(t.Context(), from, to, false, func(_, _ int) {})
	if err != nil {
		t.Fatal(err)
	}
	return moved
}

// storeWithASleepingJob has the job a, whose contents are sleepingJob.
func storeWithASleepingJob(t *testing.T) *sql.DB {
	t.Helper()
	return newStore(t, addRecord+"(1, 0, 1, 'a', 'waiting', 'order')", addStep+"('a', 'charge', 1, 1)", addMessage+"(0, 'q', 0, '', 'a', 'sleep', 900)")
}

var sleepingJob = []any{"a: message due at 900", "a: step 1 charge", "a: waiting order"}

func TestRecordsMoveWithTheirStepsAndMessages(t *testing.T) {
	from := storeWithASleepingJob(t)
	execute(t, from, addRecord+"(1, 0, 1, 'b', 'done', 'mail')", addMessage+"(0, 'q', 0, '', 'c', 'backlog', -1)",
		"INSERT INTO magne_backlog (job, revision, queue, task, waits_for) VALUES ('c', 0, 'q', 'mail', 'smtp')")
	to := newStore(t)
	want := MovedRecords{Records: 2, Jobs: Counts{Suspended: 2, Limited: 1}}
	if diff := cmp.Diff(want, move(t, from, to)); diff != "" {
		t.Errorf("the counts (-want +got):\n%s", diff)
	}
	wantContents(t, "old", from)
	wantContents(t, "new", to, append(sleepingJob, "b: done mail", "c: limited by smtp", "c: message due at -1")...)
}

func TestAJobWhoseIDIsTakenStaysInTheOldStore(t *testing.T) {
	from := storeWithASleepingJob(t)
	to := newStore(t, addRecord+"(1, 0, 1, 'a', 'done', 'mail')")
	if got := move(t, from, to); got != (MovedRecords{}) {
		t.Errorf("got the counts %+v, want none", got)
	}
	wantContents(t, "old", from, sleepingJob...)
	wantContents(t, "new", to, "a: done mail")
}

func TestAJobThatWasCancelledInTheNewStoreIsDeleted(t *testing.T) {
	from := storeWithASleepingJob(t)
	to := newStore(t, addRecord+"(1, 0, 1, 'a', 'cancelled', NULL)")
	move(t, from, to)
	wantContents(t, "old", from)
	wantContents(t, "new", to, "a: cancelled without a task")
}

func TestASignalInTheNewStoreWakesTheMovedJob(t *testing.T) {
	from := storeWithASleepingJob(t)
	to := newStore(t, addRecord+"(1, 0, 1, 'a', 'waiting', NULL)", addStep+"('a', 'signal', 1, 50)")
	move(t, from, to)
	wantContents(t, "old", from)
	wantContents(t, "new", to, "a: message due at 50", "a: step 1 charge", "a: step 2 signal", "a: waiting order")
}

func TestAMoveThatHasFailedCanBeRepeated(t *testing.T) {
	const failure = " BEGIN SELECT RAISE(ABORT, 'the disk is full'); END"
	from := storeWithASleepingJob(t)
	to := newStore(t)
	for _, c := range []struct {
		db   *sql.DB
		when string
	}{
		{to, "BEFORE INSERT ON magne_suspended"}, // during the copy
		{from, "BEFORE DELETE ON magne_job"},     // after its commit
	} {
		execute(t, c.db, "CREATE TRIGGER failure "+c.when+failure)
		if _, err := MoveRecords(t.Context(), from, to, false, func(_, _ int) {}); err == nil {
			t.Fatalf("%s: got no error", c.when)
		}
		wantContents(t, "old", from, sleepingJob...)
		execute(t, c.db, "DROP TRIGGER failure")
	}
	move(t, from, to)
	wantContents(t, "old", from)
	wantContents(t, "new", to, sleepingJob...)
}

func TestProgressOfAMove(t *testing.T) {
	var got [][2]int
	_, err := MoveRecords(t.Context(), storeWithASleepingJob(t), newStore(t), false, func(n, of int) { got = append(got, [2]int{n, of}) })
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([][2]int{{1, 1}}, got); diff != "" {
		t.Errorf("progress (-want +got):\n%s", diff)
	}
}

func TestSchedulesAreCountedUntilTheyAreMoved(t *testing.T) {
	const add = "INSERT INTO magne_schedule (queue, revision, version, done, last, pause, error, name, due, definition) VALUES "
	const row = "('q', 1, 1, 5, 5, '', '', "
	from := newStore(t, add+row+"'a', 9, 'old'), "+row+"'changed', 9, 'old'), "+row+"'deleted before', NULL, ''), "+row+"'deleted since', 9, 'old')")
	to := newStore(t, add+row+"'changed', 9, 'new'), "+row+"'deleted since', NULL, '')")
	files, err := query(t.Context(), from, "SELECT file FROM pragma_database_list")
	if err != nil {
		t.Fatal(err)
	}
	old := Source{Store: files.keys()[0].(string)}
	if open, err := old.HasOpenRecords(t.Context()); open || err != nil {
		t.Errorf("HasOpenRecords: got %v and %v, want false, because no queued job depends on a schedule", open, err)
	}
	wantCount := func(want int) {
		t.Helper()
		if n, err := old.CountSchedules(t.Context()); n != want || err != nil {
			t.Errorf("got %d schedules and %v, want %d", n, err, want)
		}
	}
	wantCount(3)
	if moved := move(t, from, to); moved.Schedules != 3 {
		t.Errorf("got %+v, want 3 schedules", moved)
	}
	wantCount(0)
	got, err := query(t.Context(), to, "SELECT name || ': ' || definition || COALESCE(' at ' || due, '') FROM magne_schedule ORDER BY name")
	if diff := cmp.Diff([]any{"a: old at 9", "changed: new at 9", "deleted before: ", "deleted since: "}, got.keys()); err != nil || diff != "" {
		t.Errorf("got the error %v, and these schedules (-want +got):\n%s", err, diff)
	}
	execute(t, from, "DROP TABLE magne_schedule") // as in a store of an earlier release
	wantCount(0)
}
