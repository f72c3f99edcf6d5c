package jobstore

import (
	"context"
	"path/filepath"
	"slices"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// TestEarlyClaimsBesideARelease runs release 0.8.0, which has no early claims, beside a pool with claim_ahead.
func TestEarlyClaimsBesideARelease(t *testing.T) {
	testenv.Extended(t)
	released := filepath.Join(instance.Release(t, "79118bfc"), "magne-actors")
	onBoth(t, func(t *testing.T, r *instance.Queues) {
		f := &mixedFleet{aheadApp: newAheadApp(t, r), released: released, allowed: map[string][]int{}}
		f.sender = must(publisher.New(publisher.Options{Dialer: amqp.Dialer{URL: r.URL}}))(t)
		defer func() { _ = f.sender.Close(context.Background()) }()
		current := f.startCurrent()
		old := f.startOld()

		f.send("short", 1500)
		f.changeNextJobs(current, old)
		current.Stop()
		current = f.startCurrent()
		f.changeNextJobs(current, old)
		old.Stop()
		old = f.startOld()
		f.changeNextJobs(current, old)
		f.awaitEnd()

		old.Look(0, "pause", "p")
		undone := f.leaveUndoneRecords(current)
		current.Stop()
		f.cancel(old, undone[0])
		f.replace(undone[1])
		for _, id := range undone[:2] {
			want(t, id+" may still run", slices.Max(f.allowed[id]), 0)
		}
		old.Stop()
		old = f.startOld()
		f.awaitEnd()
		testenv.Eventually(t, "the queue is empty", func() bool { return r.Ready("work") == 0 })
		old.Stop()
		f.checkRuns()
	})
}

// mixedFleet cancels and replaces jobs, and notes what the answers promise.
type mixedFleet struct {
	*aheadApp
	released string
	sender   *publisher.Publisher
	allowed  map[string][]int // the numbers of runs for each argument; one run if there is no entry
	next     int              // the position in ids of the first job that may still be changed
}

func (f *mixedFleet) startCurrent() *instance.App {
	return instance.Start(f.t, f.setup(time.Hour, aheadKey)) // with this lease, a claim that is left behind fails the test
}

func (f *mixedFleet) startOld() *instance.App {
	a := f.setup(time.Hour).Write(f.t)
	cmd := instance.Prepare(a.Dir, f.released, "run", "-c", a.Config)
	cmd.Env = append(cmd.Env, "XDG_CACHE_HOME="+a.Dir)
	a.Process = instance.Follow(f.t, cmd)
	a.Healthy()
	return a
}

// changeNextJobs cancels and replaces jobs that are about to start, through each instance in turn.
func (f *mixedFleet) changeNextJobs(instances ...*instance.App) {
	for i := range 40 {
		if len(f.ids)-f.next < 200 {
			f.send("short", 200)
		}
		before := len(f.short.BegunRuns())
		testenv.Eventually(f.t, "another job starts, or none is left", func() bool {
			return len(f.short.BegunRuns()) > before || f.queues.Ready("work") == 0
		})
		waiting := f.unstarted(f.ids[f.next:])
		if len(waiting) <= aheadSlots {
			f.next = len(f.ids)
			continue
		}
		id := waiting[i%aheadSlots]
		f.next = slices.Index(f.ids, id) + 1
		if i%3 == 0 {
			f.replace(id)
		} else {
			f.cancel(instances[i%len(instances)], id)
		}
	}
}

func (f *mixedFleet) cancel(a *instance.App, id string) {
	r := must(jobsOf(a).Cancel(f.t.Context(), id))(f.t)
	f.allowed[id] = []int{0, 1}
	if r.State == store.Cancelled && r.Started.IsZero() {
		f.allowed[id] = []int{0}
	}
}

// replace notes that the old job must not start any more, unless the record says that the new job waits for it.
func (f *mixedFleet) replace(id string) {
	ctx := storetest.Context(f.t)
	must(magne.Job[string]{Name: "short", Queue: "work"}.Send(ctx, f.sender, "new "+id, magne.ID(id), magne.Replace()))(f.t)
	f.allowed["new "+id] = []int{1}
	f.allowed[id] = []int{0, 1}
	if r := must(magne.Status(ctx, f.sender, id))(f.t); !r.ReplacementWaits {
		f.allowed[id] = []int{min(f.runs(id), 1)}
	}
}

// leaveUndoneRecords returns at least three jobs whose early claims have been undone. The pool is then paused.
func (f *mixedFleet) leaveUndoneRecords(a *instance.App) (undone []string) {
	repeatUntil(f.t, "three early claims are undone", func() bool {
		a.Look(0, "resume", "p")
		f.awaitEnd()
		f.long.Hold()
		f.send("short", 8*aheadSlots)
		long := f.send("long", 3*aheadSlots)
		f.awaitFullSlots(long)
		testenv.Eventually(f.t, "only the started jobs have claims", func() bool {
			return storetest.CountRows(f.t, f.db, "magne_job WHERE state = 'running'") == aheadSlots
		})
		a.Look(0, "pause", "p")
		f.long.Release()
		undone = slices.DeleteFunc(f.unstarted(long), func(id string) bool { return !f.hasState(id, store.Waiting) })
		return len(undone) >= 3
	})
	return undone
}

func (f *mixedFleet) checkRuns() {
	stopped := 0
	for argument, allowed := range f.allowed {
		if got := f.runs(argument); !slices.Contains(allowed, got) {
			f.t.Errorf("%s: got %d runs, want one of %v", argument, got, allowed)
		}
		if slices.Max(allowed) == 0 {
			stopped++
		}
	}
	for _, id := range f.ids {
		if f.allowed[id] == nil {
			want(f.t, id+": runs", f.runs(id), 1)
			want(f.t, id+" has succeeded", f.hasState(id, store.Done), true)
		}
	}
	want(f.t, "records with a failed attempt", storetest.CountRows(f.t, f.db, "magne_job WHERE state = 'done' AND (attempt > 1 OR failures IS NOT NULL)"), 0)
	f.t.Logf("%d jobs, of which %d were cancelled or replaced in time; %d answers and replacements", len(f.ids), stopped, len(f.allowed))
}
