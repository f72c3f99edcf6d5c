package storetest

import (
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

func observe(t *testing.T, s *jobstore.Store, all ...jobrecord.Observation) {
	t.Helper()
	if err := s.Observe(t.Context(), all); err != nil {
		t.Fatal(err)
	}
}

// A retry may run on another instance, which may write first.
func testObservationsInAnyOrder(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	at := func(minutes time.Duration) time.Time { return time.Now().Add(minutes*time.Minute - time.Hour) }
	life := []jobrecord.Observation{
		{State: "running", Attempt: 1, Args: "(<hidden>)", Started: at(0), At: at(0)},
		{State: "waiting", Attempt: 1, Args: "(<hidden>)", Started: at(0), At: at(1), Kind: "KeyError", Traceback: "line 7", Failed: true},
		{State: "waiting", Attempt: 1, Args: "('secret',)", At: at(1)}, // the retry is not due yet
		{State: "running", Attempt: 2, Args: "('secret',)", Started: at(2), At: at(2)},
		{State: "done", Attempt: 2, Args: "('secret',)", Started: at(2), At: at(5), Result: []byte("3")},
	}
	for n, order := range [][]int{{0, 1, 2, 3, 4}, {4, 3, 2, 1, 0}, {3, 0, 4, 1}, {1, 4, 1, 2}} {
		for _, together := range []bool{false, true} {
			id := fmt.Sprint("job-", n, together)
			var batch []jobrecord.Observation
			for _, i := range order {
				o := life[i]
				o.ID = id
				o.Task = "add"
				batch = append(batch, o)
				if !together {
					observe(t, s, o)
				}
			}
			observe(t, s, batch...)
			r := Must(s.Get(t.Context(), id))(t)
			got := fmt.Sprint(r.State, r.Attempt, r.Args, string(r.Result), r.Error, r.Updated.Sub(r.Started).Round(time.Minute), len(r.Failures), r.Failures[0].Traceback)
			Want(t, id, got, fmt.Sprint(jobstore.Done, 2, "(<hidden>)", "3", (*jobstore.Failure)(nil), 3*time.Minute, 1, "line 7"))
		}
	}
}

func testObservedCancellation(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	pending := func(since time.Time) string {
		all, _, err := s.Cancellations(t.Context(), since)
		if err != nil {
			t.Fatal(err)
		}
		var states []bool
		for _, c := range all {
			states = append(states, c.Pending)
		}
		return fmt.Sprint(states)
	}
	Must(s.Cancel(t.Context(), "a"))(t)
	for _, state := range []string{"waiting", "running", "waiting"} {
		observe(t, s, jobrecord.Observation{ID: "a", Task: "add", State: state, Attempt: 1, At: time.Now()})
		Want(t, "after the job was seen "+state, pending(time.Time{}), "[true]")
	}
	retry := jobrecord.Observation{ID: "a", Task: "add", State: "waiting", Attempt: 1, At: time.Now(), Kind: "KeyError"}
	observe(t, s, retry, retry)
	Want(t, "after a failed attempt", pending(time.Time{}), "[true]")
	observe(t, s, jobrecord.Observation{ID: "a", Task: "add", State: "cancelled", Attempt: 1, At: time.Now(), Kind: "cancelled", Reason: "cancelled"})
	Want(t, "for an instance that starts", pending(time.Time{}), "[]")
	Want(t, "for a running instance", pending(time.Now().Add(-time.Hour)), "[false]")
}

func testUndoBesideObservations(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	runtime := s
	observe(t, s, jobrecord.Observation{ID: "revoked", Task: "add", Queue: "work", State: "waiting", Attempt: 1, At: time.Now()})
	for _, id := range []string{"a", "b"} {
		j := jobstore.Job{ID: id, Task: "add", Queue: "work", Digest: 1, Attempt: 1}
		Finish(s, Claim(t, s, j, jobstore.Run), jobstore.Outcome{State: jobstore.Waiting, After: time.Hour})
	}
	ids := []string{"a", "revoked", "b", "unrecorded"}
	Must(runtime.CancelAll(t.Context(), ids))(t)
	restored := Must(runtime.RestoreAll(t.Context(), append(ids, "unknown"), "work", true))(t)
	Want(t, "restored", fmt.Sprint(restored), "[a b unrecorded]")
	for id, want := range map[string]jobstore.State{"a": jobstore.Waiting, "b": jobstore.Waiting, "revoked": jobstore.Cancelled, "unrecorded": jobstore.Unknown} {
		Want(t, id, Must(s.Get(t.Context(), id))(t).State, want)
	}
}

func testObservationOfAClaimedID(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	j := jobstore.Job{ID: "a", Task: "charge", Digest: 1, Attempt: 1}
	Finish(s, Claim(t, s, j, jobstore.Run), jobstore.Outcome{State: jobstore.Done})
	observe(t, s, jobrecord.Observation{ID: "a", Task: "add", State: "failed", Attempt: 2, At: time.Now()})
	Claim(t, s, j, jobstore.AlreadyDone)
}

// The first task of a replacing chain may fail on another instance, which may write first.
func testObservedFailureOfADependency(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	began := time.Now().Add(-time.Hour)
	observe(t, s, jobrecord.Observation{ID: "a", Task: "last", State: "failed", At: began.Add(time.Minute), Kind: "KeyError", Reason: jobrecord.ReasonDependency})
	observe(t, s, jobrecord.Observation{ID: "a", Task: "replaced", State: "waiting", Attempt: 1, Started: began, At: began})
	Want(t, "after an earlier observation", Must(s.Get(t.Context(), "a"))(t).State, jobstore.Failed)
	observe(t, s, jobrecord.Observation{ID: "a", Task: "last", State: "done", Attempt: 1, Started: time.Now(), At: time.Now()})
	Want(t, "after a replay", Must(s.Get(t.Context(), "a"))(t).State, jobstore.Done)
}
