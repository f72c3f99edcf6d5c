package actors

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/supervisor"
)

// newStopFirstRig returns a pool of that many workers, which all are up. One failed start would park it.
func newStopFirstRig(t *testing.T, workers int, change func(*Pool)) *growingRig {
	r := newGrowingRig(t, func(p *Pool) {
		p.Workers = 1
		p.Process.StopFirst = true
		change(p)
	})
	r.expect(r.system.Scale(t.Context(), "work", workers))
	r.soon("all workers are up", func() bool { return r.stats().Workers == int64(workers) })
	t.Cleanup(func() { _ = r.finish() })
	return r
}

func (r *growingRig) recycleInBackground(id string) <-chan error {
	result := make(chan error, 1)
	go func() { result <- r.system.Recycle(r.t.Context(), id) }()
	return result
}

func (r *growingRig) generation(id string) int64 { return r.system.Inspect(id).Generation }

// withVariable returns the options of the pool with one more variable for its processes.
func (r *growingRig) withVariable(variable string) Pool {
	p := r.system.pools.all()[0]
	o := p.Pool
	o.Workers = int(p.size.Load())
	o.Process = new(*o.Process)
	o.Process.Spec.Env = append(slices.Clone(o.Process.Spec.Env), variable)
	return o
}

func wantError(t *testing.T, err error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("got the error %v, want one with %q", err, text)
		}
	}
}

func TestWorkersThatStopFirstTakeTurns(t *testing.T) {
	r := newStopFirstRig(t, 2, func(p *Pool) { p.Process.Recycle.MaxTasks = 1 })
	r.create("slow")
	for _, id := range []string{"a", "b", "c", "d"} {
		r.task(id, "nap", "0.05")
	}
	r.soon("one worker has run the remaining jobs, although both have reached their limit", func() bool {
		return r.stats().Acked == 4 && r.generation("work/1")+r.generation("work/2") == 3
	})
	if s := r.stats(); s.Workers != 1 {
		t.Errorf("got %d workers, want 1 while the other is loading", s.Workers)
	}
	r.remove("slow")
	r.soon("both have been replaced", func() bool { return r.generation("work/1") == 2 && r.generation("work/2") == 2 })
}

func TestAFailedStartAfterAStopCostsOnlyOneWorker(t *testing.T) {
	r := newStopFirstRig(t, 3, func(*Pool) {})
	r.create("broken")
	wantError(t, r.system.Recycle(t.Context(), "work/2"), "the old one takes no more jobs", "pool work has 2 of 3 workers left")
	wantError(t, r.system.Recycle(t.Context(), "work/1"), "it was not stopped", "work/2", "2 of 3 workers left")
	if all := supervisor.Warnings(r.system.Tree()); len(all) != 1 || all[0].Kind != "program_not_starting" || !strings.Contains(all[0].Cause, "has no process") {
		t.Errorf("got the warnings %+v", all)
	}
	r.task("a", "nap", "0")
	r.soon("the other workers run jobs", func() bool { return r.stats().Acked == 1 })

	r.remove("broken")
	r.expect(r.system.Recycle(t.Context(), "work/2"))
	if all := supervisor.Warnings(r.system.Tree()); len(all) > 0 || r.stats().Parked || r.generation("work/1") != 1 {
		t.Errorf("got the warnings %+v and %+v, want a healthy pool", all, r.stats())
	}
}

func TestAReloadThatStopsFirstEndsAtTheFirstFailure(t *testing.T) {
	r := newStopFirstRig(t, 3, func(*Pool) {})
	r.create("broken")
	err := r.system.ReplacePool(t.Context(), r.withVariable("VERSION=2"))
	wantError(t, err, "the reload has stopped", "pool work has 2 of 3 workers left")
	if errors.Is(err, ErrKept) || r.generation("work/2") != 1 || r.generation("work/3") != 1 {
		t.Errorf("got %v and the generations %d and %d, want the first processes", err, r.generation("work/2"), r.generation("work/3"))
	}
	r.remove("broken")
	r.expect(r.system.ReplacePool(t.Context(), r.withVariable("VERSION=2")))
	r.soon("all workers are up", func() bool { return r.stats().Workers == 3 })
}

func TestARepeatedReloadReplacesTheWorkersThatItHadReplaced(t *testing.T) {
	r := newStopFirstRig(t, 2, func(*Pool) {})
	next := r.withVariable("VERSION=2")
	r.expect(r.system.pools.all()[0].ownSlots()[0].Replace(t.Context(), r.system.processes("work", *next.Process)))
	r.expect(r.system.ReplacePool(t.Context(), next))
	r.expect(r.system.ReplacePool(t.Context(), next)) // nothing differs any more
	if first, second := r.generation("work/1"), r.generation("work/2"); first != 3 || second != 2 {
		t.Errorf("got the generations %d and %d, want 3 and 2", first, second)
	}
}

func TestAPoolReturnsItsWaitingJobsWhileItsOnlyWorkerIsReplaced(t *testing.T) {
	r := newStopFirstRig(t, 1, func(*Pool) {})
	r.create("slow")
	r.task("long", "nap", "1")
	r.task("waits", "nap", "0")
	r.soon("both have been delivered", func() bool { return r.stats().Delivered >= 2 && r.stats().Running+r.stats().Acked > 0 })
	replaced := r.recycleInBackground("work/1")
	r.soon("the new process is loading", func() bool { return r.generation("work/1") == 2 })
	r.soon("the pool holds no job", func() bool { return r.stats().InFlight == 0 && !r.stats().Consuming })
	r.remove("slow")
	r.expect(<-replaced)
	r.soon("each job has run once", func() bool { return r.stats().Outcomes.Succeeded == 2 && r.stats().InFlight == 0 })
}

func TestRecyclingThatFailsNamesTheSettingForExclusiveDevices(t *testing.T) {
	w := replacementWarning("work", errors.New("the device is busy"), true)
	if !strings.Contains(w.Cause, "keeps working") || !strings.Contains(w.Cause, "the device is busy") || !strings.Contains(w.Remedy, "surge: 0") {
		t.Errorf("got %+v", w)
	}
}

func TestAPoolHasAStartErrorOnlyIfAllSlotsHaveFailed(t *testing.T) {
	broken := errors.New("broken")
	failed := slotStart{err: broken}
	for name, c := range map[string]struct {
		starts []slotStart
		want   error
	}{
		"no slots":                  {},
		"all have failed":           {[]slotStart{failed, failed}, broken},
		"one is loading":            {[]slotStart{failed, {}}, nil},
		"one works":                 {[]slotStart{failed, {takesJobs: true}}, nil},
		"one keeps its old process": {[]slotStart{failed, {takesJobs: true, err: broken}}, nil},
	} {
		if got := errorIfAllFailed(c.starts); !errors.Is(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
