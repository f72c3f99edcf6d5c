package jobstore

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

// describe returns the queue and state of the record that stands for an id.
func describe(t *testing.T, s *store.Store, id string) string {
	t.Helper()
	r := must(s.Get(t.Context(), id))(t)
	return strings.TrimSpace(r.Queue + " " + string(r.State))
}

// states returns the queue and state of each record whose id has the prefix. It reads small pages.
func states(t *testing.T, s *store.Store, prefix string) string {
	t.Helper()
	var all []string
	for f := (store.Filter{IDPrefix: prefix, Limit: 1}); ; {
		page := must(s.List(t.Context(), f))(t)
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
	s, ctx := running(t, db, store.Options{Lease: time.Hour}), t.Context()
	a, b, c := store.Job{ID: "x", Queue: "a", Digest: 1}, store.Job{ID: "x", Queue: "b", Digest: 1}, store.Job{ID: "x", Queue: "c", Digest: 2}
	finish(s, claim(t, s, a, store.Run), store.Outcome{State: store.Done, Result: []byte("1")})
	second, third := claim(t, s, b, store.Run), claim(t, s, c, store.Run)
	claim(t, s, a, store.AlreadyDone)
	claim(t, s, b, store.Busy)
	claim(t, s, store.Job{ID: "x", Queue: "b", Digest: 2}, store.Reused)
	second.SetProgress(50, "")
	if _, lost := s.Renew(ctx, []*store.Claim{second, third}); len(lost) > 0 {
		t.Errorf("got %d lost claims, want none", len(lost))
	}
	want(t, "progress", must(s.GetIn(ctx, "x", "b"))(t).Progress.Percent, 50)
	finish(s, third, store.Outcome{State: store.Failed})
	want(t, "while a copy runs", describe(t, s, "x"), "b running")
	finish(s, second, store.Outcome{State: store.Done, Result: []byte("2")})
	want(t, "when a copy has failed", describe(t, s, "x"), "c failed")
	want(t, "the result in one queue", string(must(s.GetIn(ctx, "x", "b"))(t).Result), "2")
	finish(s, claim(t, s, store.Job{ID: "x", Queue: "d", Digest: 2, Replayed: time.Now()}, store.Run), store.Outcome{State: store.Done})
	want(t, "after a replay to another queue", states(t, s, "x"), "x@a done, x@b done, x@d done")
	want(t, "when all copies are done", describe(t, s, "x"), "a done")

	for _, queue := range []string{"a", "b", "c"} {
		want(t, "an expiry is recorded", finish(s, store.Unclaimed(store.Job{ID: "late", Queue: queue}, true), store.Outcome{State: store.Expired}), true)
	}
	want(t, "jobs that have not run", states(t, s, "late"), "late@a expired, late@b expired, late@c expired")

	holder := claim(t, s, store.Job{ID: "x", Queue: "e", Key: "k"}, store.Run)
	claim(t, s, store.Job{ID: "y", Queue: "e", Key: "k"}, store.Busy)
	finish(s, holder, store.Outcome{State: store.Done})
	claim(t, s, store.Job{ID: "z", Queue: "e", Key: "k", Sent: time.Now().Add(-time.Minute)}, store.Covered)
	_, err := s.Get(ctx, "x\uFDD0")
	wantError(t, err, "reserved")
}

func testCancelCopies(t *testing.T, db *sql.DB) {
	s, ctx := running(t, db, store.Options{Lease: time.Hour}), t.Context()
	in := func(id, queue string) store.Job { return store.Job{ID: id, Queue: queue} }
	finish(s, claim(t, s, in("x", "a"), store.Run), store.Outcome{State: store.Done})
	finish(s, claim(t, s, in("x", "b"), store.Run), store.Outcome{State: store.Waiting})
	finish(s, claim(t, s, in("x", "c"), store.Run), store.Outcome{State: store.Done, Next: "x.2"})
	active := []*store.Claim{claim(t, s, in("x", "d"), store.Run), claim(t, s, in("x.2", "c"), store.Run)}
	want(t, "cancel_requested", must(s.Cancel(ctx, "x"))(t).CancelRequested, true)
	cancelled, _ := s.Renew(ctx, active)
	want(t, "running copies that are told to stop", len(cancelled), 2)
	claim(t, s, in("x", "a"), store.AlreadyDone)
	claim(t, s, in("x", "b"), store.WasCancelled)
	claim(t, s, in("x", "queued"), store.WasCancelled)

	must(s.Cancel(ctx, "early"))(t)
	for _, queue := range []string{"a", "b", "b"} {
		claim(t, s, in("early", queue), store.WasCancelled)
		finish(s, store.Unclaimed(in("early", queue), false), store.Outcome{State: store.Cancelled})
	}
	claim(t, s, store.Job{ID: "early", Queue: "b", Replayed: time.Now().Add(time.Second)}, store.Run)
	want(t, "after a replay of one copy", states(t, s, "early"), "early@a cancelled, early@b running")
}

func testRaceOfCopies(t *testing.T, db *sql.DB) {
	stores := []*store.Store{running(t, db, store.Options{Lease: time.Hour}), running(t, db, store.Options{Lease: time.Hour})}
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
		want(t, fmt.Sprint("runs in queue ", i), runs[i].Load(), 1)
	}
}
