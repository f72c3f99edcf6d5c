package actors

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/credit"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// poolScaling is the state of a pool's scaling. Any goroutine may use it.
type poolScaling struct {
	size       atomic.Pointer[Size] // nil without autoscaling
	configured atomic.Pointer[Size] // size without the changes of System.Scale
	growsFrom  atomic.Int64         // the former number of workers while more are being added; otherwise 0
	added      lastAddition
	jobsWait   chan struct{}      // wakes the autoscaler; its capacity is 1
	groups     *credit.SizeGroups // of all pools of the System

	changes        changeLock  // serializes the addition and removal of workers
	hasSurplus     atomic.Bool // the supervisor may have more workers than pool.size; see worker_surplus.go
	checkScheduled atomic.Bool // see checkSurplusLater

	cancelGrowth atomic.Pointer[context.CancelFunc] // see cancelGrowthBeyond
}

// load is the input of an autoscaling decision.
type load struct {
	workers int // current number of workers
	idle    int // workers with an empty mailbox
	jobs    int // in the mailboxes of all workers
	waiting int // workers needed for the runs that wait for a free slot, not counting suspects and throttled runs

	added addition // the latest attempt to add workers
}

// sizer decides how many workers an autoscaled pool has. It reads no clock; the caller passes the
// time.
type sizer struct {
	Size
	waitingSince, idleSince time.Time // zero while the condition does not hold
}

const (
	trustStartFor = 5 * time.Second  // after a process has started, several more may start at once
	growthPause   = 30 * time.Second // after a failed start, none is tried for this long
)

// next returns the number of workers that the pool should have now.
//
// It adds one each time deliveries have waited for ScaleUpAfter, and immediately while fewer than
// Spare workers are idle. It removes one when more than Spare workers have been idle for IdleTTL.
// After a failed start it tries again even without load, to learn when the program has been corrected.
// Removing an idle worker takes precedence, which also frees whatever the failed start may have lacked.
func (s *sizer) next(l load, now time.Time) int {
	since := func(t *time.Time, so bool) time.Duration {
		switch {
		case !so:
			*t = time.Time{}
			return -1
		case t.IsZero():
			*t = now
		}
		return now.Sub(*t)
	}
	waited := since(&s.waitingSince, l.waiting > 0)
	idled := since(&s.idleSince, l.waiting == 0 && l.idle > s.Spare)
	failed := l.added.err != nil
	mustWait := failed && now.Before(l.added.at.Add(growthPause))
	needsMore := waited >= s.ScaleUpAfter || l.idle < s.Spare || failed
	switch {
	case l.workers < s.Min && !mustWait:
		return s.Min
	case l.workers > s.Max:
		return s.Max
	case l.workers > s.Min && idled >= s.IdleTTL:
		s.idleSince = time.Time{}
		return l.workers - 1
	case mustWait:
	case l.workers < s.Max && needsMore:
		s.waitingSince = time.Time{}
		if s.Share == "" && now.Before(l.added.at.Add(trustStartFor)) {
			return min(l.workers+max(l.waiting, 1), s.Max)
		}
		return l.workers + 1
	}
	return l.workers
}

// mayRest reports whether nothing needs to change until jobs wait.
func (s *sizer) mayRest(l load) bool {
	return l.workers == s.Min && l.waiting == 0 && l.added.err == nil && s.Spare == 0 && s.Share == ""
}

func (s Size) withDefaults() Size {
	s.Min = cmp.Or(s.Min, 1)
	s.Max = max(s.Max, s.Min)
	s.IdleTTL = cmp.Or(s.IdleTTL, time.Minute)
	s.ScaleUpAfter = cmp.Or(s.ScaleUpAfter, 200*time.Millisecond)
	return s
}

const (
	loadCheckEvery = 50 * time.Millisecond // how often the scaler measures the load
	scaleLimit     = time.Minute           // how long the scaler waits for workers to stop, which then continues in the background
)

// scalerChild returns the specification of the pool's autoscaler.
func (p *pool) scalerChild() supervisor.Child {
	return supervisor.Child{ID: "size:" + p.Name, Kind: treenode.Control, Producer: supervisor.Service(p.log, (&scaler{pool: p}).run)}
}

// scaler is the service that resizes a pool according to its load.
type scaler struct {
	*pool
	sizer sizer
}

// run scales the pool until ctx ends.
func (s *scaler) run(ctx context.Context) error {
	defer s.scaling.groups.Leave(s.Name)
	for resting := false; awaitLoadCheck(ctx, resting, s.scaling.jobsWait); {
		size := int(s.size.Load())
		s.sizer.Size = *s.scaling.size.Load()
		resting = false
		if s.parked.Load() || s.isDraining() {
			s.scaling.groups.Leave(s.Name)
			continue
		}
		if size >= s.sizer.Max {
			s.scaling.added.forget()
		}
		l := s.load(size)
		next := s.sizer.next(l, time.Now())
		if s.sizer.Share != "" {
			next = s.scaling.groups.Settle(s.Name, credit.Claim{
				Group: s.sizer.Share, Workers: size, Next: next, Min: s.sizer.Min, Max: s.sizer.Max, Idle: l.idle > 0, Waiting: l.waiting > 0,
				Finishing: s.excessWorkers(size), Busy: l.jobs >= size*s.workerSlots(),
			})
		}
		switch {
		case next > size:
			s.addWorkers(ctx, size, next)
		case next < size:
			s.removeWorkers(ctx, size, next)
		default:
			resting = s.sizer.mayRest(l) && s.waiting.Load() == 0
		}
	}
	return nil
}

// awaitLoadCheck waits until the load must be measured again, and returns false when ctx ends. A resting
// autoscaler has nothing to do until it is woken.
func awaitLoadCheck(ctx context.Context, resting bool, woken <-chan struct{}) bool {
	var due <-chan time.Time
	if !resting {
		due = time.After(loadCheckEvery)
		woken = nil
	}
	select {
	case <-ctx.Done():
		return false
	case <-due:
	case <-woken:
	}
	return true
}

func (s *scaler) load(size int) load {
	runs := int(s.waiting.Load() - s.suspects.Load() - s.limits.throttle.waiting.Load())
	each := s.workerSlots()
	l := load{workers: size, idle: size, waiting: (runs + each - 1) / each, added: s.scaling.added.get()}
	for _, w := range s.workers.all() {
		if fill := w.mailboxFill.Load(); fill > 0 {
			l.jobs += int(fill)
			l.idle = max(l.idle-1, 0)
		}
	}
	return l
}

// addWorkers blocks until each new worker is up or has failed to start.
func (s *scaler) addWorkers(ctx context.Context, size, next int) {
	s.log.Info("autoscaling the pool", "workers", size, "to", next)
	keepsSurplus := s.scaling.hasSurplus.Load() // then a success does not show that the program starts
	err := s.scale(ctx, next)
	if ctx.Err() != nil || err == nil && keepsSurplus {
		return
	}
	if err == nil {
		s.scaling.added.note(nil)
		return
	}
	s.log.Warn("cannot change the number of workers", "to", next, "err", err)
	if n := s.system.Inspect("pool:" + s.Name); n != nil && n.State == treenode.Up && len(n.Children) < next {
		s.size.Store(int64(len(n.Children))) // the supervisor has removed those that did not start
		s.scaling.added.note(err)
	}
}

func (s *scaler) removeWorkers(ctx context.Context, size, next int) {
	s.log.Info("autoscaling the pool", "workers", size, "to", next)
	ctx, cancel := context.WithTimeout(ctx, scaleLimit)
	defer cancel()
	if err := s.scale(ctx, next); err != nil && ctx.Err() == nil {
		s.log.Warn("cannot change the number of workers", "to", next, "err", err)
	}
}

func (p *pool) inFlight() int64 {
	if w := p.generation.Load(); w != nil {
		return w.watermark.Depth() + p.backlog.started.Load()
	}
	return 0
}
