package storetest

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

// Failures returns the failed attempts of a job, each as ATTEMPT:KIND@NODE.
func Failures(t *testing.T, s *store.Store, id string) string {
	t.Helper()
	var all []string
	for _, f := range Must(s.Get(t.Context(), id))(t).Failures {
		all = append(all, fmt.Sprint(f.Attempt, ":", f.Kind, "@", f.Node))
	}
	return strings.Join(all, " ")
}

// FailAttempt claims a job and records a failed attempt, which leaves the job in the given state.
func FailAttempt(t *testing.T, s *store.Store, j store.Job, state store.State) {
	t.Helper()
	c := Claim(t, s, j, store.Run)
	f := &store.Failure{Kind: "E", Message: "\x00\xff" + strings.Repeat("a", 5000)}
	s.Runtime(private.Access{}).NoteFailure(c, f, time.Now())
	Want(t, "the outcome is written", Finish(s, c, store.Outcome{State: state, Error: f}), true)
}

func testHistoryOfAttempts(t *testing.T, db *sql.DB) {
	s := Start(t, db, store.Options{Lease: time.Hour})
	j := store.Job{ID: "a", Task: "t", Digest: 1, Attempt: 1, Node: "one"}
	FailAttempt(t, s, j, store.Waiting)
	j.Attempt = 2
	late := Claim(t, s, j, store.Run)
	Exec(t, db, "UPDATE magne_job SET until = 0")
	j.Node = "two"
	c := Claim(t, s, j, store.Run)
	Want(t, "after a crash", Failures(t, s, "a"), "1:E@one 2:instance_lost@one")
	s.Runtime(private.Access{}).NoteFailure(late, &store.Failure{Kind: "late"}, time.Now())
	Finish(s, late, store.Outcome{State: store.Failed})
	Finish(s, c, store.Outcome{State: store.Done})
	Want(t, "after a success, and the outcome of the lost attempt", Failures(t, s, "a"), "1:E@one 2:instance_lost@one")
	Want(t, "failures in a list", len(Must(s.List(t.Context(), store.Filter{}))(t).Jobs[0].Failures), 0)

	j = store.Job{ID: "often", Task: "t", Digest: 1}
	for j.Attempt = 1; j.Attempt <= 12; j.Attempt++ {
		FailAttempt(t, s, j, store.Failed)
	}
	Want(t, "the first and the latest ten", Failures(t, s, "often"), "1:E@ 3:E@ 4:E@ 5:E@ 6:E@ 7:E@ 8:E@ 9:E@ 10:E@ 11:E@ 12:E@")
	Want(t, "a message is shortened", len(Must(s.Get(t.Context(), "often"))(t).Failures[0].Message) < 1100, true)
	Finish(s, Claim(t, s, store.Job{ID: "often", Task: "other", Digest: 2}, store.Run), store.Outcome{State: store.Done})
	Want(t, "after another job has taken the id", Failures(t, s, "often"), "")

	Finish(s, Claim(t, s, store.Job{ID: "good"}, store.Run), store.Outcome{State: store.Done})
	Want(t, "records with two writes and no history", CountRows(t, db, "magne_job WHERE id = 'good' AND version = 2 AND failures IS NULL"), 1)
}

func testLatestTraceback(t *testing.T, db *sql.DB) {
	s := Start(t, db, store.Options{})
	r := s.Runtime(private.Access{})
	for i, kind := range []string{task.KindPanic, "KeyError", "ValueError"} {
		c := Claim(t, s, store.Job{ID: "a", Task: "t", Digest: 1, Attempt: i + 1}, store.Run)
		r.NoteFailure(c, &store.Failure{Kind: kind}, time.Now())
		r.NoteTraceback(c, kind)
		Finish(s, c, store.Outcome{State: store.Waiting})
	}
	var got []string
	for _, f := range Must(s.Get(t.Context(), "a"))(t).Failures {
		got = append(got, f.Traceback)
	}
	Want(t, "tracebacks", strings.Join(got, ","), "panic,,ValueError")
}
