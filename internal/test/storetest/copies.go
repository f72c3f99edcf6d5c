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

	"github.com/magne-actors/magne-actors/store"
)

// Goroutines: testRaceOfCopies waits for its claims. A panic ends the test binary.

// Describe returns the queue and state of the record that stands for an id.
func Describe(t *testing.T, s *store.Store, id string) string {
	t.Helper()
	r := Must(s.Get(t.Context(), id))(t)
	return strings.TrimSpace(r.Queue + " " + string(r.State))
}

// states returns the queue and state of each record whose id has the prefix. It reads small pages.
func states(t *testing.T, s *store.Store, prefix string) string {
	t.Helper()
	var all []string
	for f := (store.Filter{IDPrefix: prefix, Limit: 1}); ; {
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
	s := Start(t, db, store.Options{Lease: time.Hour})
	ctx := t.Context()
	a := store.Job{ID: "x", Queue: "a", Digest: 1}
	b := store.Job{ID: "x", Queue: "b", Digest: 1}
	c := store.Job{ID: "x", Queue: "c", Digest: 2}
	Finish(s, Claim(t, s, a, store.Run), store.Outcome{State: store.Done, Result: []byte("1")})
	second := Claim(t, s, b, store.Run)
	third := Claim(t, s, c, store.Run)
	Claim(t, s, a, store.AlreadyDone)
	Claim(t, s, b, store.Busy)
	Claim(t, s, store.Job{ID: "x", Queue: "b", Digest: 2}, store.Reused)
	second.SetProgress(50, "")
	if _, lost := s.Renew(ctx, []*store.Claim{second, third}); len(lost) > 0 {
		t.Errorf("got %d lost claims, want none", len(lost))
	}
	Want(t, "progress", Must(s.GetIn(ctx, "x", "b"))(t).Progress.Percent, 50)
	Finish(s, third, store.Outcome{State: store.Failed})
	Want(t, "while a copy runs", Describe(t, s, "x"), "b running")
	Finish(s, second, store.Outcome{State: store.Done, Result: []byte("2")})
	Want(t, "when a copy has failed", Describe(t, s, "x"), "c failed")
	Want(t, "the result in one queue", string(Must(s.GetIn(ctx, "x", "b"))(t).Result), "2")
	Finish(s, Claim(t, s, store.Job{ID: "x", Queue: "d", Digest: 2, Replayed: time.Now()}, store.Run), store.Outcome{State: store.Done})
	Want(t, "after a replay to another queue", states(t, s, "x"), "x@a done, x@b done, x@d done")
	Want(t, "when all copies are done", Describe(t, s, "x"), "a done")

	for _, queue := range []string{"a", "b", "c"} {
		Want(t, "an expiry is recorded", Finish(s, store.Unclaimed(store.Job{ID: "late", Queue: queue}, true), store.Outcome{State: store.Expired}), true)
	}
	Want(t, "jobs that have not run", states(t, s, "late"), "late@a expired, late@b expired, late@c expired")

	holder := Claim(t, s, store.Job{ID: "x", Queue: "e", Key: "k"}, store.Run)
	Claim(t, s, store.Job{ID: "y", Queue: "e", Key: "k"}, store.Busy)
	Finish(s, holder, store.Outcome{State: store.Done})
	Claim(t, s, store.Job{ID: "z", Queue: "e", Key: "k", Sent: time.Now().Add(-time.Minute)}, store.Covered)
	_, err := s.Get(ctx, "x\uFDD0")
	WantError(t, err, "reserved")
}

func testCancelCopies(t *testing.T, db *sql.DB) {
	s := Start(t, db, store.Options{Lease: time.Hour})
	ctx := t.Context()
	in := func(id, queue string) store.Job { return store.Job{ID: id, Queue: queue} }
	Finish(s, Claim(t, s, in("x", "a"), store.Run), store.Outcome{State: store.Done})
	Finish(s, Claim(t, s, in("x", "b"), store.Run), store.Outcome{State: store.Waiting})
	Finish(s, Claim(t, s, in("x", "c"), store.Run), store.Outcome{State: store.Done, Next: "x.2"})
	active := []*store.Claim{Claim(t, s, in("x", "d"), store.Run), Claim(t, s, in("x.2", "c"), store.Run)}
	Want(t, "cancel_requested", Must(s.Cancel(ctx, "x"))(t).CancelRequested, true)
	cancelled, _ := s.Renew(ctx, active)
	Want(t, "running copies that are told to stop", len(cancelled), 2)
	Claim(t, s, in("x", "a"), store.AlreadyDone)
	Claim(t, s, in("x", "b"), store.WasCancelled)
	Claim(t, s, in("x", "queued"), store.WasCancelled)

	Must(s.Cancel(ctx, "early"))(t)
	for _, queue := range []string{"a", "b", "b"} {
		Claim(t, s, in("early", queue), store.WasCancelled)
		Finish(s, store.Unclaimed(in("early", queue), false), store.Outcome{State: store.Cancelled})
	}
	Claim(t, s, store.Job{ID: "early", Queue: "b", Replayed: time.Now().Add(time.Second)}, store.Run)
	Want(t, "after a replay of one copy", states(t, s, "early"), "early@a cancelled, early@b running")
}

func testRaceOfCopies(t *testing.T, db *sql.DB) {
	stores := []*store.Store{Start(t, db, store.Options{Lease: time.Hour}), Start(t, db, store.Options{Lease: time.Hour})}
	var runs [11]atomic.Int64
	var all sync.WaitGroup
	for i := range 4 * len(runs) {
		all.Go(func() {
			if _, d, err := stores[i%2].Claim(t.Context(), store.Job{ID: "x", Queue: fmt.Sprint(i % len(runs))}); err != nil {
				t.Error(err)
			} else if d == store.Run {
				runs[i%len(runs)].Add(1)
			}
		})
	}
	all.Wait()
	for i := range runs {
		Want(t, fmt.Sprint("runs in queue ", i), runs[i].Load(), 1)
	}
}
