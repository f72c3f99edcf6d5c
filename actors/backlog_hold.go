package actors

import (
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/backlog"
	"github.com/magne-actors/magne-actors/internal/chans"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file keeps the jobs of a key that an application or operator holds in the store. Their partition is not read
// until the hold has ended. limits_hold.go has the holds of task.RateLimited, which are independent of these.

// hasKeys reports whether the throttle has a limit for each key.
func (t *poolThrottle) hasKeys() bool { return t.gate != nil && t.gate.Limit().Per != "" }

// holdOf returns the hold that keeps x from starting, or "". A job that has expired or was cancelled may pass.
func (b *storedBacklog) holdOf(x *run) jobrecord.HoldScope {
	set := b.pool.records.holds.current.Load()
	if set == nil || set.version.Count == 0 || x.isOutOfTurn() {
		return ""
	}
	if l := x.limit; l != nil && !l.throttle.closed.Load() {
		if scope := set.byThrottle[l.throttle.name()][l.key]; scope != "" {
			return scope
		}
	}
	t := &b.pool.limits.throttle
	if scope := set.byThrottle[t.name()][x.fairKey]; scope != "" && t.hasKeys() {
		return scope
	}
	return ""
}

// checkHeld reports whether x must not start because its key is held, or may be. The dispatch then stores it.
func (b *storedBacklog) checkHeld(x *run) bool {
	holds := b.pool.records.holds
	if holds.current.Load() == nil && b.hasKey(x) {
		chans.Notify(holds.wanted)
		b.router.workers.alarm.within(recheckAfter)
		return true
	}
	held := b.holdOf(x) != ""
	b.mayHaveHeldRuns = b.mayHaveHeldRuns || held
	return held
}

func (b *storedBacklog) hasKey(x *run) bool {
	return x.limit != nil && x.limit.throttle.hasKeys() || b.pool.limits.throttle.hasKeys()
}

// followHolds resumes the partitions whose holds have ended, and stores the waiting runs of held keys. It also does so
// in burst mode, which could not end otherwise.
func (b *storedBacklog) followHolds(now time.Time) {
	if set := b.pool.records.holds.current.Load(); set != b.holds {
		b.holds = set
		b.mayHaveHeldRuns = true
		b.index.ResumeReleased(set.has)
		b.noteHasJobs()
	}
	if !b.mayHaveHeldRuns || !b.router.mayStartTasks() {
		return
	}
	b.mayHaveHeldRuns = false
	b.router.ledger.each(func(x *run) {
		if x.location != waiting {
			return
		}
		if scope := b.holdOf(x); scope != "" {
			partition := b.pool.limits.partitionOf(x)
			b.index.Pause(partition.name, backlog.Wait{Until: now.Add(job.MaxHold), Hold: scope}, now)
			b.moveTo(partition, x)
		}
	})
	b.router.workers.count()
}

// holdScopes returns the scopes whose holds would apply to the jobs of a partition.
func (n *namedPartition) holdScopes(p *pool) (all []jobrecord.HoldScope) {
	if n.taskKey != "" {
		all = append(all, jobrecord.NewHoldScope(n.limit, n.taskKey))
	}
	if n.fairKey != "" && p.Throttle != "" {
		all = append(all, jobrecord.NewHoldScope(p.Throttle, n.fairKey))
	}
	return all
}
