package storetest

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// Goroutines: testRaceOfCopies waits for its claims. A panic ends the test binary.

// Describe returns the queue and state of the record that stands for an id.
func Describe(t *testing.T, s *jobstore.Store, id string) string {
	t.Helper()
	r := Must(s.Get(t.Context(), id))(t)
	return strings.TrimSpace(r.Queue + " " + string(r.State))
}

// states returns the queue and state of each record whose id has the prefix. It reads small pages.
func states(t *testing.T, s *jobstore.Store, prefix string) string {
	t.Helper()
	var all []string
	for f := (jobstore.Filter{IDPrefix: prefix, Limit: 1}); ; {
		page := Must(s.List(t.Context(), f))(t)
		for _, r := range page.Jobs {
			all = append(all, fmt.Sprint(r.ID, "@", r.Queue, " ", r.State))
		}
		if f.After = page.Next; f.After == "" {
			slices.Sort(all)
			return strings.Join(all, ", ")
		}
	}
}

func testCopies(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{Lease: time.Hour})
	ctx := t.Context()
	a := jobstore.Job{ID: "x", Queue: "a", Digest: 1}
	b := jobstore.Job{ID: "x", Queue: "b", Digest: 1}
	c := jobstore.Job{ID: "x", Queue: "c", Digest: 2}
	Finish(s, Claim(t, s, a, jobstore.Run), jobstore.Outcome{State: jobstore.Done, Result: []byte("1")})
	second := Claim(t, s, b, jobstore.Run)
	third := Claim(t, s, c, jobstore.Run)
	Claim(t, s, a, jobstore.AlreadyDone)
	Claim(t, s, b, jobstore.Busy)
	Claim(t, s, jobstore.Job{ID: "x", Queue: "b", Digest: 2}, jobstore.Reused)
	second.SetProgress(50, "")
	if _, lost := s.Renew(ctx, []*jobstore.Claim{second, third}); len(lost) > 0 {
		t.Errorf("got %d lost claims, want none", len(lost))
	}
	Want(t, "progress", Must(s.GetIn(ctx, "x", "b"))(t).Progress.Percent, 50)
	Finish(s, third, jobstore.Outcome{State: jobstore.Failed})
	Want(t, "while a copy runs", Describe(t, s, "x"), "b running")
	Finish(s, second, jobstore.Outcome{State: jobstore.Done, Result: []byte("2")})
	Want(t, "when a copy has failed", Describe(t, s, "x"), "c failed")
	Want(t, "the result in one queue", string(Must(s.GetIn(ctx, "x", "b"))(t).Result), "2")
	Finish(s, Claim(t, s, jobstore.Job{ID: "x", Queue: "d", Digest: 2, Replayed: time.Now()}, jobstore.Run), jobstore.Outcome{State: jobstore.Done})
	Want(t, "after a replay to another queue", states(t, s, "x"), "x@a done, x@b done, x@d done")
	Want(t, "when all copies are done", Describe(t, s, "x"), "a done")

	for _, queue := range []string{"a", "b", "c"} {
		Want(t, "an expiry is recorded", Finish(s, jobstore.Unclaimed(jobstore.Job{ID: "late", Queue: queue}, true), jobstore.Outcome{State: jobstore.Expired}), true)
	}
	Want(t, "jobs that have not run", states(t, s, "late"), "late@a expired, late@b expired, late@c expired")

	holder := Claim(t, s, jobstore.Job{ID: "x", Queue: "e", Key: "k"}, jobstore.Run)
	Claim(t, s, jobstore.Job{ID: "y", Queue: "e", Key: "k"}, jobstore.Busy)
	Finish(s, holder, jobstore.Outcome{State: jobstore.Done})
	Claim(t, s, jobstore.Job{ID: "z", Queue: "e", Key: "k", Sent: time.Now().Add(-time.Minute)}, jobstore.Covered)
	_, err := s.Get(ctx, "x\uFDD0")
	WantError(t, err, "reserved")
}

func testCancelCopies(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{Lease: time.Hour})
	ctx := t.Context()
	in := func(id, queue string) jobstore.Job { return jobstore.Job{ID: id, Queue: queue} }
	Finish(s, Claim(t, s, in("x", "a"), jobstore.Run), jobstore.Outcome{State: jobstore.Done})
	Finish(s, Claim(t, s, in("x", "b"), jobstore.Run), jobstore.Outcome{State: jobstore.Waiting})
	Finish(s, Claim(t, s, in("x", "c"), jobstore.Run), jobstore.Outcome{State: jobstore.Done, Next: "x.2"})
	active := []*jobstore.Claim{Claim(t, s, in("x", "d"), jobstore.Run), Claim(t, s, in("x.2", "c"), jobstore.Run)}
	Want(t, "cancel_requested", Must(s.Cancel(ctx, "x"))(t).CancelRequested, true)
	cancelled, _ := s.Renew(ctx, active)
	Want(t, "running copies that are told to stop", len(cancelled), 2)
	Claim(t, s, in("x", "a"), jobstore.AlreadyDone)
	Claim(t, s, in("x", "b"), jobstore.WasCancelled)
	Claim(t, s, in("x", "queued"), jobstore.WasCancelled)

	Must(s.Cancel(ctx, "early"))(t)
	for _, queue := range []string{"a", "b", "b"} {
		Claim(t, s, in("early", queue), jobstore.WasCancelled)
		Finish(s, jobstore.Unclaimed(in("early", queue), false), jobstore.Outcome{State: jobstore.Cancelled})
	}
	Claim(t, s, jobstore.Job{ID: "early", Queue: "b", Replayed: time.Now().Add(time.Second)}, jobstore.Run)
	Want(t, "after a replay of one copy", states(t, s, "early"), "early@a cancelled, early@b running")
}

func testRaceOfCopies(t *testing.T, db *sql.DB) {
	stores := []*jobstore.Store{Start(t, db, jobstore.Options{Lease: time.Hour}), Start(t, db, jobstore.Options{Lease: time.Hour})}
	var runs [11]atomic.Int64
	var all sync.WaitGroup
	for i := range 4 * len(runs) {
		all.Go(func() {
			if _, d, err := stores[i%2].Claim(t.Context(), jobstore.Job{ID: "x", Queue: fmt.Sprint(i % len(runs))}); err != nil {
				t.Error(err)
			} else if d == jobstore.Run {
				runs[i%len(runs)].Add(1)
			}
		})
	}
	all.Wait()
	for i := range runs {
		Want(t, fmt.Sprint("runs in queue ", i), runs[i].Load(), 1)
	}
}
