package jobstore

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

func TestWhichRecordsEndWithTheirQueue(t *testing.T) {
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	db, err := database.Open("sqlite:"+filepath.Join(t.TempDir(), "jobs.db"), database.Options{})
	check(db, err)
	defer db.Close()
	s, err := Open(t.Context(), db, Options{})
	check(s, err)
	began := time.Now()
	jobs := []struct {
		id    string
		state State
		until time.Duration
		want  [2]State // without and with StillEmpty
	}{
		{"overdue", Waiting, -time.Minute, [2]State{Cancelled, Cancelled}},
		{"possibly still delayed", Waiting, -time.Second, [2]State{Waiting, Waiting}},
		{"crashed", Running, -time.Second, [2]State{Cancelled, Cancelled}},
		{"running", Running, time.Hour, [2]State{Running, Running}},
		{"resumed", Waiting, suspendedFor, [2]State{Waiting, Cancelled}},
	}
	for _, j := range jobs {
		const insert = "INSERT INTO magne_job (id, state, version, claim, queue, task, started, updated, until) VALUES (?, ?, 1, 1, 'q', 't', 1, ?, ?)"
		check(db.ExecContext(t.Context(), insert, j.id, string(j.state), began.Add(-time.Hour).UnixMilli(), began.Add(j.until).UnixMilli()))
	}
	for i, stillEmpty := range []bool{false, true} {
		check(s.Emptied(t.Context(), jobrecord.Emptied{Queue: "q", Certain: began, Possible: began, StillEmpty: stillEmpty}))
		for queue, want := range map[string]bool{"q": !stillEmpty, "other": false} {
			if got, err := s.HasContinuations(t.Context(), queue); got != want || err != nil {
				t.Errorf("StillEmpty %v, a resumed job is in %s: got %v, %v, want %v", stillEmpty, queue, got, err, want)
			}
		}
		for _, j := range jobs {
			if got, err := s.Get(t.Context(), j.id); got.State != j.want[i] {
				t.Errorf("%s, StillEmpty %v: got %s, %v, want %s", j.id, stillEmpty, got.State, err, j.want[i])
			}
		}
	}
}

func TestAPurgeReadsAQueueWhoseJobWaitsForMembers(t *testing.T) {
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	db, err := database.Open("sqlite:"+filepath.Join(t.TempDir(), "jobs.db"), database.Options{})
	check(db, err)
	defer db.Close()
	s, err := Open(t.Context(), db, Options{})
	check(s, err)
	for queue, c := range map[string]struct {
		kind  StepKind
		value any
		want  bool
	}{
		"gathering": {StepMember, nil, true},
		"gathered":  {StepMember, "{}", false},
		"sleeping":  {StepSleep, nil, false},
	} {
		const (
			record    = "INSERT INTO magne_job (id, state, version, claim, queue, task, updated, until) VALUES (?1, 'waiting', 1, 1, ?1, 't', 0, ?2)"
			suspended = "INSERT INTO magne_suspended (job, claim, queue, kind, due, retry, message) VALUES (?1, 1, ?1, 'sleep', 1, 0, '')"
			step      = "INSERT INTO magne_step (job, name, number, at, claim, value) VALUES (?, ?, 1, 1, 1, ?)"
		)
		check(db.ExecContext(t.Context(), record, queue, suspendedFor.Milliseconds()))
		check(db.ExecContext(t.Context(), suspended, queue))
		check(db.ExecContext(t.Context(), step, queue, StepKey{"a/1", c.kind}.column(), c.value))
		if got, err := s.HasContinuations(t.Context(), queue); got != c.want || err != nil {
			t.Errorf("%s: got %v, %v, want %v", queue, got, err, c.want)
		}
	}
}
