package jobstore

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/private"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

func failures(t *testing.T, s *store.Store, id string) string {
	t.Helper()
	var all []string
	for _, f := range must(s.Get(t.Context(), id))(t).Failures {
		all = append(all, fmt.Sprint(f.Attempt, ":", f.Kind, "@", f.Node))
	}
	return strings.Join(all, " ")
}

func failAttempt(t *testing.T, s *store.Store, j store.Job, state store.State) {
	t.Helper()
	c := claim(t, s, j, store.Run)
	f := &store.Failure{Kind: "E", Message: "\x00\xff" + strings.Repeat("a", 5000)}
	s.Runtime(private.Access{}).NoteFailure(c, f, time.Now())
	want(t, "the outcome is written", finish(s, c, store.Outcome{State: state, Error: f}), true)
}

func testHistoryOfAttempts(t *testing.T, db *sql.DB) {
	s := running(t, db, store.Options{Lease: time.Hour})
	j := store.Job{ID: "a", Task: "t", Digest: 1, Attempt: 1, Node: "one"}
	failAttempt(t, s, j, store.Waiting)
	j.Attempt = 2
	late := claim(t, s, j, store.Run)
	exec(t, db, "UPDATE magne_job SET until = 0")
	j.Node = "two"
	c := claim(t, s, j, store.Run)
	want(t, "after a crash", failures(t, s, "a"), "1:E@one 2:instance_lost@one")
	s.Runtime(private.Access{}).NoteFailure(late, &store.Failure{Kind: "late"}, time.Now())
	finish(s, late, store.Outcome{State: store.Failed})
	finish(s, c, store.Outcome{State: store.Done})
	want(t, "after a success, and the outcome of the lost attempt", failures(t, s, "a"), "1:E@one 2:instance_lost@one")
	want(t, "failures in a list", len(must(s.List(t.Context(), store.Filter{}))(t).Jobs[0].Failures), 0)

	j = store.Job{ID: "often", Task: "t", Digest: 1}
	for j.Attempt = 1; j.Attempt <= 12; j.Attempt++ {
		failAttempt(t, s, j, store.Failed)
	}
	want(t, "the first and the latest ten", failures(t, s, "often"), "1:E@ 3:E@ 4:E@ 5:E@ 6:E@ 7:E@ 8:E@ 9:E@ 10:E@ 11:E@ 12:E@")
	want(t, "a message is shortened", len(must(s.Get(t.Context(), "often"))(t).Failures[0].Message) < 1100, true)
	finish(s, claim(t, s, store.Job{ID: "often", Task: "other", Digest: 2}, store.Run), store.Outcome{State: store.Done})
	want(t, "after another job has taken the id", failures(t, s, "often"), "")

	finish(s, claim(t, s, store.Job{ID: "good"}, store.Run), store.Outcome{State: store.Done})
	want(t, "records with two writes and no history", rows(t, db, "magne_job WHERE id = 'good' AND version = 2 AND failures IS NULL"), 1)
}

func testLatestTraceback(t *testing.T, db *sql.DB) {
	s := running(t, db, store.Options{})
	r := s.Runtime(private.Access{})
	for i, kind := range []string{task.KindPanic, "KeyError", "ValueError"} {
		c := claim(t, s, store.Job{ID: "a", Task: "t", Digest: 1, Attempt: i + 1}, store.Run)
		r.NoteFailure(c, &store.Failure{Kind: kind}, time.Now())
		r.NoteTraceback(c, kind)
		finish(s, c, store.Outcome{State: store.Waiting})
	}
	var got []string
	for _, f := range must(s.Get(t.Context(), "a"))(t).Failures {
		got = append(got, f.Traceback)
	}
	want(t, "tracebacks", strings.Join(got, ","), "panic,,ValueError")
}
