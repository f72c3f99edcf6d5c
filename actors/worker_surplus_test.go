package actors

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// shrinkingRig is a pool whose jobs run until the test ends them. Stopping a busy worker would kill its job at once.
type shrinkingRig struct {
	*rig
	dir  string
	sent int64
}

func newShrinkingRig(t *testing.T, workers int, change func(*Pool), more ...func(*Options)) *shrinkingRig {
	r, _ := processRig(t, func(p *Pool) {
		p.Workers = workers
		p.High = 17
		p.Process.DrainTimeout = time.Nanosecond
		p.Process.StartTimeout = time.Hour
		change(p)
	}, more...)
	r.soon("the workers are up", func() bool { return r.stats().Workers == int64(workers) })
	return &shrinkingRig{rig: r, dir: t.TempDir()}
}

func (r *shrinkingRig) send(n int) {
	for range n {
		r.sent++
		id := fmt.Sprint(r.sent)
		fifo := filepath.Join(r.dir, id)
		r.expect(syscall.Mkfifo(fifo, 0o600))
		r.task(id, "gate", strconv.Quote(fifo))
	}
}

func (r *shrinkingRig) awaitJobs(running, waiting int) {
	r.t.Helper()
	r.soon(fmt.Sprintf("%d jobs run and %d wait", running, waiting), func() bool {
		return len(r.system.Tasks()) == running && r.system.pools.all()[0].waiting.Load() == int64(waiting)
	})
}

func (r *shrinkingRig) awaitWorkers(want ...string) {
	r.t.Helper()
	r.soon(fmt.Sprint("the workers are ", want), func() bool {
		var got []string
		for _, n := range r.system.Inspect("pool:work").Children {
			got = append(got, n.ID)
		}
		slices.Sort(got)
		return slices.Equal(got, want)
	})
}

// release lets a job end, if it has reached its gate.
func (r *shrinkingRig) release(id string) bool {
	f, err := os.OpenFile(filepath.Join(r.dir, id), os.O_WRONLY|syscall.O_NONBLOCK, 0)
	return err == nil && f.Close() == nil
}

func (r *shrinkingRig) endJobOf(worker string) {
	r.t.Helper()
	before := r.stats().Acked
	r.soon(worker+" has a job", func() bool {
		return slices.ContainsFunc(r.system.Tasks(), func(x Task) bool { return x.Worker == worker && r.release(x.ID) })
	})
	r.soon("the job has ended", func() bool { return r.stats().Acked > before })
}

// endAll ends the remaining jobs, and checks that none has been interrupted.
func (r *shrinkingRig) endAll() {
	r.t.Helper()
	r.soon("all jobs have ended", func() bool {
		for _, x := range r.system.Tasks() {
			r.release(x.ID)
		}
		return r.stats().Acked == r.sent
	})
	if got := r.stats().Delivered; got != r.sent {
		r.t.Errorf("got %d deliveries, want %d", got, r.sent)
	}
	r.expect(r.finish())
}

func TestShrinkingRemovesIdleWorkersFirst(t *testing.T) {
	r := newShrinkingRig(t, 2, func(*Pool) {})
	r.send(2)
	r.awaitJobs(2, 0)
	r.endJobOf("work/1")
	r.expect(r.system.Scale(t.Context(), "work", 1))
	r.awaitWorkers("work/2")
	r.expect(r.system.Scale(t.Context(), "work", 2))
	r.send(1)
	r.endJobOf("work/1")
	r.endAll()
}

func TestShrinkingABusyPoolRemovesTheWorkerThatFinishesFirst(t *testing.T) {
	r := newShrinkingRig(t, 2, func(*Pool) {})
	r.send(3)
	r.awaitJobs(2, 1)
	r.expect(r.system.Scale(t.Context(), "work", 1))
	if n := r.system.Inspect("work/2"); !n.Scaling {
		t.Errorf("work/2 is %s, and does not count as scaling", n.State)
	}
	r.endJobOf("work/1")
	r.awaitWorkers("work/2")
	r.awaitJobs(1, 1)
	r.endAll()
}

func TestShrinkingIsUndoneWithoutANewProcess(t *testing.T) {
	r := newShrinkingRig(t, 2, func(*Pool) {})
	r.send(3)
	r.awaitJobs(2, 1)
	r.expect(r.system.Scale(t.Context(), "work", 1))
	r.expect(r.system.Scale(t.Context(), "work", 2))
	r.endJobOf("work/2")
	r.endJobOf("work/2")
	r.awaitWorkers("work/1", "work/2")
	r.endAll()
}

func TestShrinkingWithConcurrencyCountsTheJobsOfTheSurplusWorker(t *testing.T) {
	r := newShrinkingRig(t, 2, func(p *Pool) {
		p.Process.Concurrency = 3
		p.Process.Spec.Env = append(p.Process.Spec.Env, "WAITING=3")
	})
	p := r.system.pools.all()[0]
	r.send(4)
	r.awaitJobs(4, 0)
	r.expect(r.system.Scale(t.Context(), "work", 1))
	r.expect(r.system.Recycle(t.Context(), "work/2")) // its new process must not get jobs either
	r.send(2)
	r.awaitJobs(4, 2)
	if got := p.excessWorkers(1); got != 1 {
		t.Errorf("got %d excess workers for 4 jobs, want 1", got)
	}
	r.endJobOf("work/2")
	if got := p.excessWorkers(1); got != 0 {
		t.Errorf("got %d excess workers for 3 jobs, want 0", got)
	}
	if got := r.stats().Workers; got != 1 {
		t.Errorf("got %d workers that take jobs, want 1", got)
	}
	r.endJobOf("work/2")
	r.awaitWorkers("work/1")
	r.awaitJobs(3, 1)
	r.endAll()
}

func TestShrinkingContinuesAfterARestartOfTheRouter(t *testing.T) {
	r := newShrinkingRig(t, 2, func(*Pool) {})
	r.send(2)
	r.awaitJobs(2, 0)
	r.expect(r.system.Scale(t.Context(), "work", 1))
	r.expect(r.system.Restart(t.Context(), "router:work"))
	r.soon("one worker is left", func() bool { return len(r.system.Inspect("pool:work").Children) == 1 })
	r.awaitJobs(1, 1)
	r.system.Abort()
	_ = r.finish() // the job is cancelled
}

func TestShrinkingKeepsTheWorkerWithItsOwnProcess(t *testing.T) {
	r := newShrinkingRig(t, 2, func(p *Pool) { p.Size = &Size{Min: 2, Max: 2, SharedProcesses: true} })
	r.send(2)
	r.awaitJobs(2, 0)
	r.endJobOf("work/1")
	r.expect(r.system.Scale(t.Context(), "work", 1))
	r.soon("one worker takes jobs", func() bool { return r.stats().Workers == 1 })
	r.endJobOf("work/2")
	r.awaitWorkers("work/1")
	r.endAll()
}

func TestSurplusWorkerGetsNoJobsWhenItComesUpAgain(t *testing.T) {
	p := newPool(withQueue(Pool{Workers: 1}).withDefaults(), slog.New(slog.DiscardHandler))
	d := newDispatcher(p, newLedger())
	d.setSurplus(0, true)
	d.onUp(&workerUp{start: 1})
	if _, ok := d.mailboxes.Acquire(0); ok {
		t.Error("got a slot of the surplus worker, want none")
	}
}
