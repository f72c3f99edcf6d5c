package jobstore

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
	"github.com/magne-actors/magne-actors/internal/private"
	"github.com/magne-actors/magne-actors/store"
)

func claim(t *testing.T, s *store.Store, j store.Job, decision store.Decision) *store.Claim {
	t.Helper()
	c, got, err := s.Claim(t.Context(), j)
	if err != nil || got != decision {
		t.Fatalf("claim of %q: got decision %d, %v, want %d", j.ID, got, err, decision)
	}
	return c
}

func finish(s *store.Store, c *store.Claim, o store.Outcome) bool {
	done := make(chan bool, 1)
	s.Finish(c, o, func(written bool) { done <- written })
	return <-done
}

func testClaims(t *testing.T, db *sql.DB) {
	s, ctx := running(t, db, store.Options{Lease: time.Hour}), t.Context()
	j := store.Job{ID: "a'\"\\%", Task: "t\x00", Args: "\xff\x00" + strings.Repeat("ä", 5000), Digest: 1}
	other := store.Job{ID: j.ID, Digest: 2}
	c := claim(t, s, j, store.Run)
	claim(t, s, j, store.Busy)
	claim(t, s, other, store.Reused)
	want(t, "an expired duplicate replaces a running job", finish(s, store.Unclaimed(j, false), store.Outcome{State: store.Expired}), false)
	finish(s, c, store.Outcome{State: store.Failed, Error: &store.Failure{Message: "\x00"}})
	c = claim(t, s, other, store.Run)
	finish(s, c, store.Outcome{State: store.Done, Result: []byte(`"\u0000"`)})
	want(t, "a late release replaces the outcome", finish(s, c, store.Outcome{State: store.Waiting}), false)
	claim(t, s, other, store.AlreadyDone)
	r := must(s.Cancel(ctx, j.ID))(t)
	want(t, "record", fmt.Sprint(r.State, " ", string(r.Result), " ", r.Error, " ", r.CancelRequested), `done "\u0000" <nil> false`)

	queued := store.Job{ID: "queued"}
	want(t, "state", must(s.Cancel(ctx, queued.ID))(t).State, store.Cancelled)
	claim(t, s, queued, store.WasCancelled)
	queued.Replayed = time.Now().Add(time.Second)
	c = claim(t, s, queued, store.Run)
	want(t, "cancelled after a replay", must(s.Get(ctx, queued.ID))(t).CancelRequested, false)
	want(t, "state", must(s.Cancel(ctx, queued.ID))(t).State, store.Running)
	finish(s, c, store.Outcome{State: store.Done, Next: "queued.2"})
	claim(t, s, store.Job{ID: "queued.2", Previous: "queued"}, store.WasCancelled)

	for _, id := range []string{"", "a\x00", "\xff", strings.Repeat("a", 10<<10)} {
		if _, err := s.Get(ctx, id); !errors.Is(err, store.ErrInvalid) || len(err.Error()) > 200 {
			t.Errorf("%.20q: got %v, want a short ErrInvalid", id, err)
		}
	}
}

func testLease(t *testing.T, db *sql.DB) {
	s, j := running(t, db, store.Options{Lease: time.Hour}), store.Job{ID: "a"}
	first := claim(t, s, j, store.Run)
	exec(t, db, "UPDATE magne_job SET until = 0")
	first.SetProgress(50, "half")
	s.Renew(t.Context(), []*store.Claim{first})
	claim(t, s, j, store.Busy)
	exec(t, db, "UPDATE magne_job SET until = 0")
	second := claim(t, s, j, store.Run)
	if _, lost := s.Renew(t.Context(), []*store.Claim{first, second}); len(lost) != 1 || lost[0] != first {
		t.Errorf("got %d lost claims, want the first", len(lost))
	}
	want(t, "the first outcome is written", finish(s, first, store.Outcome{State: store.Failed}), false)
	want(t, "the second outcome is written", finish(s, second, store.Outcome{State: store.Done}), true)
}

// A crash of the database can lose a claim, because its commit does not wait for the disk.
func testLostClaim(t *testing.T, db *sql.DB) {
	s := running(t, db, store.Options{Lease: time.Hour})
	claims := map[string]*store.Claim{}
	for _, id := range []string{"kept", "lost"} {
		claims[id] = claim(t, s, store.Job{ID: id, Queue: "q", Task: "t", Args: "[1]", Digest: 7, Attempt: 2, Node: "n"}, store.Run)
	}
	exec(t, db, "DELETE FROM magne_job WHERE id = 'lost'")
	for id, c := range claims {
		c.SetProgress(50, "half")
		want(t, id+": the outcome is written", finish(s, c, store.Outcome{State: store.Done, Result: []byte(`{"a":1}`)}), true)
		r := must(s.Get(t.Context(), id))(t)
		want(t, id, fmt.Sprintf("%s %s %s %s %d %s %v %s", r.State, r.Queue, r.Task, r.Args, r.Attempt, r.Node, r.Progress, r.Result), `done q t [1] 2 n &{50 half} {"a":1}`)
		claim(t, s, store.Job{ID: id, Queue: "q", Digest: 9}, store.Reused)
	}
}

func testRace(t *testing.T, db *sql.DB) {
	stores := []*store.Store{running(t, db, store.Options{Lease: time.Hour}), running(t, db, store.Options{Lease: time.Hour})}
	var sameID, sameKey atomic.Int64
	var all sync.WaitGroup
	for i := range 40 {
		for counter, j := range map[*atomic.Int64]store.Job{&sameID: {ID: fmt.Sprint("id", i%5)}, &sameKey: {ID: fmt.Sprint("key", i), Key: fmt.Sprint(i % 5)}} {
			all.Go(func() {
				if _, d, err := stores[i%2].Claim(t.Context(), j); err != nil {
					t.Error(err)
				} else if d == store.Run {
					counter.Add(1)
				}
			})
		}
	}
	all.Wait()
	want(t, "runs of 5 ids", sameID.Load(), 5)
	want(t, "runs of 5 keys", sameKey.Load(), 5)
}

func testKeys(t *testing.T, db *sql.DB) {
	s, early := running(t, db, store.Options{Lease: time.Hour}), time.Now().Add(-time.Minute)
	c := claim(t, s, store.Job{ID: "a", Key: "k", Sent: early}, store.Run)
	claim(t, s, store.Job{ID: "b", Key: "k", Sent: early}, store.Busy)
	finish(s, c, store.Outcome{State: store.Failed})
	c = claim(t, s, store.Job{ID: "c", Key: "k", Sent: early}, store.Run)
	finish(s, c, store.Outcome{State: store.Done})
	claim(t, s, store.Job{ID: "d", Key: "k", Sent: early}, store.Covered)
	c = claim(t, s, store.Job{ID: "e", Key: "k", Sent: time.Now()}, store.Run)
	finish(s, c, store.Outcome{State: store.Failed})
	claim(t, s, store.Job{ID: "f", Key: "k", Sent: early}, store.Covered)
	claim(t, s, store.Job{ID: "g", Key: "k"}, store.Run)
}

func testRepeatedSend(t *testing.T, db *sql.DB) {
	s := running(t, db, store.Options{Lease: time.Hour})
	runtime := s.Runtime(private.Access{})
	message := func(o jobrecord.Origin) store.Job {
		return runtime.JobOf(jobrecord.Message{ID: "a", Queue: "work", Digest: 1, Attempt: 1, Origin: o})
	}
	deferred := func(o jobrecord.Origin) jobrecord.Details {
		t.Helper()
		_, d, details, err := runtime.ClaimWithDetails(t.Context(), message(o))
		want(t, "the decision", must(d, err)(t), store.Busy)
		return details
	}
	c := claim(t, s, message(jobrecord.Origin{}), store.Run)
	want(t, "a job that a failure hook may have sent", deferred(jobrecord.Origin{Direct: true}), jobrecord.Details{Running: true})
	want(t, "a replay", deferred(jobrecord.Origin{WasDead: true}), jobrecord.Details{Running: true})
	want(t, "a job that was deferred before", deferred(jobrecord.Origin{}), jobrecord.Details{Running: true, Repeats: true})
	runtime.NoteRetry(c, 2)
	finish(s, c, store.Outcome{State: store.Waiting, Error: &store.Failure{Kind: "error"}})
	want(t, "its attempt once the retry is overdue", deferred(jobrecord.Origin{Repeats: true}).Attempt, 2)
}
