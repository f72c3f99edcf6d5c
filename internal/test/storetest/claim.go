package storetest

import (
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// Goroutines: testRace waits for its claims. A panic ends the test binary.

// Claim claims a job, and ends the test if the store makes another decision.
func Claim(t *testing.T, s *jobstore.Store, j jobstore.Job, decision jobstore.Decision) *jobstore.Claim {
	t.Helper()
	c, got, err := s.Claim(t.Context(), j)
	if err != nil || got != decision {
		t.Fatalf("claim of %q: got decision %d, %v, want %d", j.ID, got, err, decision)
	}
	return c
}

// Finish blocks until the writer has handled the outcome, and reports whether it was written.
func Finish(s *jobstore.Store, c *jobstore.Claim, o jobstore.Outcome) bool {
	done := make(chan bool, 1)
	s.Finish(c, o, func(written bool) { done <- written })
	return <-done
}

func testClaims(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{Lease: time.Hour})
	ctx := t.Context()
	j := jobstore.Job{ID: "a'\"\\%", Task: "t\x00", Args: "\xff\x00" + strings.Repeat("ä", 5000), Digest: 1}
	other := jobstore.Job{ID: j.ID, Digest: 2}
	c := Claim(t, s, j, jobstore.Run)
	Claim(t, s, j, jobstore.Busy)
	Claim(t, s, other, jobstore.Reused)
	Want(t, "an expired duplicate replaces a running job", Finish(s, jobstore.Unclaimed(j, false), jobstore.Outcome{State: jobstore.Expired}), false)
	Finish(s, c, jobstore.Outcome{State: jobstore.Failed, Error: &jobstore.Failure{Message: "\x00"}})
	c = Claim(t, s, other, jobstore.Run)
	Finish(s, c, jobstore.Outcome{State: jobstore.Done, Result: []byte(`"\u0000"`)})
	Want(t, "a late release replaces the outcome", Finish(s, c, jobstore.Outcome{State: jobstore.Waiting}), false)
	Claim(t, s, other, jobstore.AlreadyDone)
	r := Must(s.Cancel(ctx, j.ID))(t)
	Want(t, "record", fmt.Sprint(r.State, " ", string(r.Result), " ", r.Error, " ", r.CancelRequested), `done "\u0000" <nil> false`)

	queued := jobstore.Job{ID: "queued"}
	Want(t, "state", Must(s.Cancel(ctx, queued.ID))(t).State, jobstore.Cancelled)
	Claim(t, s, queued, jobstore.WasCancelled)
	queued.Replayed = time.Now().Add(time.Second)
	c = Claim(t, s, queued, jobstore.Run)
	Want(t, "cancelled after a replay", Must(s.Get(ctx, queued.ID))(t).CancelRequested, false)
	Want(t, "state", Must(s.Cancel(ctx, queued.ID))(t).State, jobstore.Running)
	Finish(s, c, jobstore.Outcome{State: jobstore.Done, Next: "queued.2"})
	Claim(t, s, jobstore.Job{ID: "queued.2", Previous: "queued"}, jobstore.WasCancelled)

	for _, id := range []string{"", "a\x00", "\xff", strings.Repeat("a", 10<<10)} {
		if _, err := s.Get(ctx, id); !errors.Is(err, jobstore.ErrInvalid) || len(err.Error()) > 200 {
			t.Errorf("%.20q: got %v, want a short ErrInvalid", id, err)
		}
	}
}

func testLease(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{Lease: time.Hour})
	j := jobstore.Job{ID: "a"}
	first := Claim(t, s, j, jobstore.Run)
	Exec(t, db, "UPDATE magne_job SET until = 0")
	first.SetProgress(50, "half")
	s.Renew(t.Context(), []*jobstore.Claim{first})
	Claim(t, s, j, jobstore.Busy)
	Exec(t, db, "UPDATE magne_job SET until = 0")
	second := Claim(t, s, j, jobstore.Run)
	if _, lost := s.Renew(t.Context(), []*jobstore.Claim{first, second}); len(lost) != 1 || lost[0] != first {
		t.Errorf("got %d lost claims, want the first", len(lost))
	}
	Want(t, "the first outcome is written", Finish(s, first, jobstore.Outcome{State: jobstore.Failed}), false)
	Want(t, "the second outcome is written", Finish(s, second, jobstore.Outcome{State: jobstore.Done}), true)
}

// A crash of the database can lose a claim, because its commit does not wait for the disk.
func testLostClaim(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{Lease: time.Hour})
	claims := map[string]*jobstore.Claim{}
	for _, id := range []string{"kept", "lost"} {
		claims[id] = Claim(t, s, jobstore.Job{ID: id, Queue: "q", Task: "t", Args: "[1]", Digest: 7, Attempt: 2, Node: "n"}, jobstore.Run)
	}
	Exec(t, db, "DELETE FROM magne_job WHERE id = 'lost'")
	for id, c := range claims {
		c.SetProgress(50, "half")
		Want(t, id+": the outcome is written", Finish(s, c, jobstore.Outcome{State: jobstore.Done, Result: []byte(`{"a":1}`)}), true)
		r := Must(s.Get(t.Context(), id))(t)
		Want(t, id, fmt.Sprintf("%s %s %s %s %d %s %v %s", r.State, r.Queue, r.Task, r.Args, r.Attempt, r.Node, r.Progress, r.Result), `done q t [1] 2 n &{50 half} {"a":1}`)
		Claim(t, s, jobstore.Job{ID: id, Queue: "q", Digest: 9}, jobstore.Reused)
	}
}

func testRace(t *testing.T, db *sql.DB) {
	stores := []*jobstore.Store{Start(t, db, jobstore.Options{Lease: time.Hour}), Start(t, db, jobstore.Options{Lease: time.Hour})}
	var sameID, sameKey atomic.Int64
	var all sync.WaitGroup
	for i := range 40 {
		for counter, j := range map[*atomic.Int64]jobstore.Job{&sameID: {ID: fmt.Sprint("id", i%5)}, &sameKey: {ID: fmt.Sprint("key", i), Key: fmt.Sprint(i % 5)}} {
			all.Go(func() {
				if _, d, err := stores[i%2].Claim(t.Context(), j); err != nil {
					t.Error(err)
				} else if d == jobstore.Run {
					counter.Add(1)
				}
			})
		}
	}
	all.Wait()
	Want(t, "runs of 5 ids", sameID.Load(), 5)
	Want(t, "runs of 5 keys", sameKey.Load(), 5)
}

func testKeys(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{Lease: time.Hour})
	early := time.Now().Add(-time.Minute)
	c := Claim(t, s, jobstore.Job{ID: "a", Key: "k", Sent: early}, jobstore.Run)
	Claim(t, s, jobstore.Job{ID: "b", Key: "k", Sent: early}, jobstore.Busy)
	Finish(s, c, jobstore.Outcome{State: jobstore.Failed})
	c = Claim(t, s, jobstore.Job{ID: "c", Key: "k", Sent: early}, jobstore.Run)
	Finish(s, c, jobstore.Outcome{State: jobstore.Done})
	Claim(t, s, jobstore.Job{ID: "d", Key: "k", Sent: early}, jobstore.Covered)
	c = Claim(t, s, jobstore.Job{ID: "e", Key: "k", Sent: time.Now()}, jobstore.Run)
	Finish(s, c, jobstore.Outcome{State: jobstore.Failed})
	Claim(t, s, jobstore.Job{ID: "f", Key: "k", Sent: early}, jobstore.Covered)
	Claim(t, s, jobstore.Job{ID: "g", Key: "k"}, jobstore.Run)
}

func testRepeatedSend(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{Lease: time.Hour})
	runtime := s
	message := func(o jobrecord.Origin) jobstore.Job {
		return runtime.JobOf(jobrecord.Message{ID: "a", Queue: "work", Digest: 1, Attempt: 1, Origin: o})
	}
	deferred := func(o jobrecord.Origin) jobrecord.Details {
		t.Helper()
		_, d, details, err := runtime.ClaimWithDetails(t.Context(), message(o))
		Want(t, "the decision", Must(d, err)(t), jobstore.Busy)
		return details
	}
	c := Claim(t, s, message(jobrecord.Origin{}), jobstore.Run)
	Want(t, "a job that a failure hook may have sent", deferred(jobrecord.Origin{Direct: true}), jobrecord.Details{Running: true})
	Want(t, "a replay", deferred(jobrecord.Origin{WasDead: true}), jobrecord.Details{Running: true})
	Want(t, "a job that was deferred before", deferred(jobrecord.Origin{}), jobrecord.Details{Running: true, Repeats: true})
	runtime.NoteRetry(c, 2)
	Finish(s, c, jobstore.Outcome{State: jobstore.Waiting, Error: &jobstore.Failure{Kind: "error"}})
	Want(t, "its attempt once the retry is overdue", deferred(jobrecord.Origin{Repeats: true}).Attempt, 2)
}
