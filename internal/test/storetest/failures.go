package storetest

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/task"
)

// Failures returns the failed attempts of a job, each as ATTEMPT:KIND@NODE.
func Failures(t *testing.T, s *jobstore.Store, id string) string {
	t.Helper()
	var all []string
	for _, f := range Must(s.Get(t.Context(), id))(t).Failures {
		all = append(all, fmt.Sprint(f.Attempt, ":", f.Kind, "@", f.Node))
	}
	return strings.Join(all, " ")
}

// FailAttempt claims a job and records a failed attempt, which leaves the job in the given state.
func FailAttempt(t *testing.T, s *jobstore.Store, j jobstore.Job, state jobstore.State) {
	t.Helper()
	c := Claim(t, s, j, jobstore.Run)
	f := &jobstore.Failure{Kind: "E", Message: "\x00\xff" + strings.Repeat("a", 5000)}
	s.NoteFailure(c, f, time.Now())
	Want(t, "the outcome is written", Finish(s, c, jobstore.Outcome{State: state, Error: f}), true)
}

func testHistoryOfAttempts(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{Lease: time.Hour})
	j := jobstore.Job{ID: "a", Task: "t", Digest: 1, Attempt: 1, Node: "one"}
	FailAttempt(t, s, j, jobstore.Waiting)
	j.Attempt = 2
	late := Claim(t, s, j, jobstore.Run)
	Exec(t, db, "UPDATE magne_job SET until = 0")
	j.Node = "two"
	c := Claim(t, s, j, jobstore.Run)
	Want(t, "after a crash", Failures(t, s, "a"), "1:E@one 2:instance_lost@one")
	s.NoteFailure(late, &jobstore.Failure{Kind: "late"}, time.Now())
	Finish(s, late, jobstore.Outcome{State: jobstore.Failed})
	Finish(s, c, jobstore.Outcome{State: jobstore.Done})
	Want(t, "after a success, and the outcome of the lost attempt", Failures(t, s, "a"), "1:E@one 2:instance_lost@one")
	Want(t, "failures in a list", len(Must(s.List(t.Context(), jobstore.Filter{}))(t).Jobs[0].Failures), 0)

	j = jobstore.Job{ID: "often", Task: "t", Digest: 1}
	for j.Attempt = 1; j.Attempt <= 12; j.Attempt++ {
		FailAttempt(t, s, j, jobstore.Failed)
	}
	Want(t, "the first and the latest ten", Failures(t, s, "often"), "1:E@ 3:E@ 4:E@ 5:E@ 6:E@ 7:E@ 8:E@ 9:E@ 10:E@ 11:E@ 12:E@")
	Want(t, "a message is shortened", len(Must(s.Get(t.Context(), "often"))(t).Failures[0].Message) < 1100, true)
	Finish(s, Claim(t, s, jobstore.Job{ID: "often", Task: "other", Digest: 2}, jobstore.Run), jobstore.Outcome{State: jobstore.Done})
	Want(t, "after another job has taken the id", Failures(t, s, "often"), "")

	Finish(s, Claim(t, s, jobstore.Job{ID: "good"}, jobstore.Run), jobstore.Outcome{State: jobstore.Done})
	Want(t, "records with two writes and no history", CountRows(t, db, "magne_job WHERE id = 'good' AND version = 2 AND failures IS NULL"), 1)
}

func testLatestTraceback(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	r := s
	for i, kind := range []string{task.KindPanic, "KeyError", "ValueError"} {
		c := Claim(t, s, jobstore.Job{ID: "a", Task: "t", Digest: 1, Attempt: i + 1}, jobstore.Run)
		r.NoteFailure(c, &jobstore.Failure{Kind: kind}, time.Now())
		r.NoteTraceback(c, kind)
		Finish(s, c, jobstore.Outcome{State: jobstore.Waiting})
	}
	var got []string
	for _, f := range Must(s.Get(t.Context(), "a"))(t).Failures {
		got = append(got, f.Traceback)
	}
	Want(t, "tracebacks", strings.Join(got, ","), "panic,,ValueError")
}
