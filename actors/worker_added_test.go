package actors

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// growingRig is a pool whose program fails while the file broken exists, and keeps loading while slow exists.
type growingRig struct {
	*rig
	dir string
}

func newGrowingRig(t *testing.T, change func(*Pool)) *growingRig {
	dir := t.TempDir()
	const script = `test -e "$0/broken" && exit 1; while test -e "$0/slow"; do sleep 0.02; done; exec "$@"`
	r, _ := processRig(t, func(p *Pool) {
		p.Process.Spec.Command = append([]string{"sh", "-c", script, dir}, p.Process.Spec.Command...)
		p.Process.StartTimeout = time.Hour
		p.High = 16
		p.Supervise = &supervisor.Spec{Intensity: -1, OnExhausted: supervisor.Park, MaxStarting: 1}
		change(p)
	}, func(o *Options) { o.Shutdown = time.Millisecond })
	r.soon("a worker is up", func() bool { return r.stats().Workers == 1 })
	return &growingRig{r, dir}
}

func (r *growingRig) create(name string) {
	r.expect(os.WriteFile(filepath.Join(r.dir, name), nil, 0o600))
}
func (r *growingRig) remove(name string) { r.expect(os.Remove(filepath.Join(r.dir, name))) }

func (r *growingRig) sendLongJobs(n int) {
	for i := range n {
		r.task(fmt.Sprint(i), "nap", "3600")
	}
}

// expectScaling waits until the pool has n workers, and checks that all but the first count as being added.
func (r *growingRig) expectScaling(n int) {
	var workers []*supervisor.Node
	r.soon("the workers have been added", func() bool {
		workers = r.system.Inspect("pool:work").Children
		return len(workers) == n
	})
	if last := workers[n-1]; last.State != treenode.Down {
		r.t.Errorf("%s: got %s, want it to wait for its turn", last.ID, last.State)
	}
	for _, w := range workers[1:] {
		if !w.Scaling {
			r.t.Errorf("%s is %s, and does not count as scaling", w.ID, w.State)
		}
	}
}

func TestProgramThatNoLongerStartsRaisesAWarningAndStopsNoWorker(t *testing.T) {
	r := newGrowingRig(t, func(p *Pool) { p.Size = &Size{Min: 1, Max: 5} })
	r.system.pools.all()[0].scaling.added.note(nil) // so that it adds several at once
	r.create("broken")
	r.sendLongJobs(5)
	r.soon("there is a warning", func() bool { return len(supervisor.Warnings(r.system.Tree())) > 0 })
	if w := supervisor.Warnings(r.system.Tree())[0]; w.Kind != "program_not_starting" || w.Name != "work" || !strings.Contains(w.Cause, "work/2") {
		t.Errorf("got the warning %+v", w)
	}
	if s := r.stats(); s.Parked || s.Size != 1 || s.Running != 1 || s.Outcomes.Crashes != 0 {
		t.Errorf("got parked %v, %d workers, %d running jobs and %d crashes, want one busy worker", s.Parked, s.Size, s.Running, s.Outcomes.Crashes)
	}

	r.remove("broken")
	r.expect(r.system.Recycle(t.Context(), "work/1"))
	if all := supervisor.Warnings(r.system.Tree()); len(all) > 0 {
		t.Errorf("got %+v after a process has started", all)
	}
	r.soon("the pool has grown", func() bool { return r.stats().Workers > 1 })
	r.system.Abort()
	_ = r.finish() // the jobs are cancelled
}

func TestScaleSetsTheMaximumOfAnAutoscaledPool(t *testing.T) {
	r := newGrowingRig(t, func(p *Pool) { p.Size = &Size{Min: 1, Max: 1} })
	r.create("slow")
	r.sendLongJobs(6)
	r.soon("jobs wait", func() bool { return r.stats().Queued == 5 })
	r.expect(r.system.Scale(t.Context(), "work", 4))
	r.soon("a worker is loading", func() bool { return r.system.Inspect("work/2") != nil })
	if n := r.system.Inspect("work/2"); !n.Scaling {
		t.Errorf("work/2 is %s, and does not count as scaling", n.State)
	}
	r.remove("slow")
	r.soon("the pool has reached its new maximum", func() bool { return r.stats().Running == 4 })
	if s := r.stats(); s.Size != 4 || s.MaxSize != 4 {
		t.Errorf("got %d of at most %d workers, want 4 of 4", s.Size, s.MaxSize)
	}
	r.system.Abort()
	_ = r.finish() // the jobs are cancelled
}

func TestWorkersThatScaleAddsAreHealthyWhileTheyWaitToStart(t *testing.T) {
	r := newGrowingRig(t, func(p *Pool) { p.Workers = 1 })
	r.create("slow")
	scaled := make(chan error)
	go func() { scaled <- r.system.Scale(t.Context(), "work", 4) }()
	r.expectScaling(4)
	r.remove("slow")
	r.expect(<-scaled)
	r.expect(r.finish())
}

func TestScaleKeepsThePoolIfNewProcessesDoNotStart(t *testing.T) {
	r := newGrowingRig(t, func(p *Pool) { p.Workers, p.High, p.Low = 1, 1, 0 })
	r.sendLongJobs(1)
	r.soon("the job runs", func() bool { return r.stats().Running == 1 })
	r.create("broken")
	if err := r.system.Scale(t.Context(), "work", 3); !errors.Is(err, ErrKept) {
		t.Errorf("got %v, want ErrKept", err)
	}
	if s := r.stats(); s.Parked || s.Size != 1 || s.High != 1 || s.Running != 1 {
		t.Errorf("got parked %v, %d workers, high %d and %d running jobs, want one busy worker", s.Parked, s.Size, s.High, s.Running)
	}
	r.remove("broken")
	r.expect(r.system.Scale(t.Context(), "work", 3))
	r.soon("the pool has grown", func() bool { return r.stats().Workers == 3 })
	r.system.Abort()
	_ = r.finish() // the job is cancelled
}

func TestAPoolBelowItsMinimumWaitsAfterAFailedStart(t *testing.T) {
	failed := addition{time.Now(), errors.New("exit status 1")}
	s := sizer{Size: Size{Min: 3, Max: 3}.withDefaults()}
	for after, want := range map[time.Duration]int{time.Second: 1, growthPause: 3} {
		if got := s.next(load{workers: 1, added: failed}, failed.at.Add(after)); got != want {
			t.Errorf("after %v: got %d workers, want %d", after, got, want)
		}
	}
}

func TestASmallerSizeDoesNotWaitForTheWorkersOfAnEarlierScale(t *testing.T) {
	r := newGrowingRig(t, func(p *Pool) { p.Workers, p.High, p.Low = 1, 1, 0 })
	pid := *r.system.Inspect("work/1").PID
	r.create("slow")
	ctx, interrupt := context.WithCancel(t.Context())
	scaled := make(chan error)
	go func() { scaled <- r.system.Scale(ctx, "work", 4) }()
	r.expectScaling(4)
	interrupt()
	<-scaled
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
	defer cancel()
	r.expect(r.system.Scale(ctx, "work", 1))
	workers := r.system.Inspect("pool:work").Children
	if s := r.stats(); s.Size != 1 || s.High != 1 || len(workers) != 1 || *workers[0].PID != pid {
		t.Errorf("got size %d, high %d and %d workers, want only the first process", s.Size, s.High, len(workers))
	}
	r.expect(r.finish())
}

func TestAScaleThatAShutdownInterruptsSaysSo(t *testing.T) {
	r := newGrowingRig(t, func(p *Pool) { p.Workers = 1 })
	r.create("slow")
	scaled := make(chan error)
	go func() { scaled <- r.system.Scale(t.Context(), "work", 4) }()
	r.expectScaling(4)
	r.expect(r.finish())
	if err := <-scaled; !errors.Is(err, errShuttingDown) {
		t.Errorf("got %v, want %v", err, errShuttingDown)
	}
}

func TestAPoolThatIsParkedDuringAScaleReturnsToItsSize(t *testing.T) {
	r := newGrowingRig(t, func(p *Pool) { p.Workers = 1 })
	r.create("slow")
	scaled := make(chan error)
	go func() { scaled <- r.system.Scale(t.Context(), "work", 3) }()
	r.expectScaling(3)
	r.create("broken")
	r.expect(r.system.Kill("work/1"))
	r.soon("the pool is parked", func() bool { return r.stats().Parked })
	if err := <-scaled; err == nil {
		t.Error("got no error from Scale")
	}
	r.remove("broken")
	r.remove("slow")
	r.expect(r.system.Restart(t.Context(), "pool:work"))
	r.soon("one worker is left", func() bool {
		return len(r.system.Inspect("pool:work").Children) == 1 && r.stats().Workers == 1
	})
	r.expect(r.finish())
}
