package process

import (
	"fmt"
	"time"
)

// pulse shows whether a worker lives: a busy one sends a frame now and then, if it can
// (beats), an idle one answers pings.
type pulse struct {
	beats  bool
	busy   time.Time // since the last time that it had no task
	heard  time.Time // the last frame
	pinged time.Time // of the ping without an answer
	pings  uint64
	missed int
}

// heardOf notes a frame. Any frame is as good as the answer to a ping.
func (p *pulse) heardOf(now time.Time) { p.heard, p.pinged, p.missed = now, time.Time{}, 0 }

// gotBusy forgets the ping to a worker that was idle.
func (p *pulse) gotBusy(now time.Time) { p.busy, p.pinged, p.missed = now, time.Time{}, 0 }

// beatBy is when a busy worker must have said something; zero: never.
func (p *pulse) beatBy(watchdog time.Duration) time.Time {
	switch {
	case watchdog <= 0 || !p.beats:
		return time.Time{}
	case p.busy.After(p.heard):
		return p.busy.Add(watchdog)
	default:
		return p.heard.Add(watchdog)
	}
}

// pingAt is when the next ping is due, or the answer to one is overdue.
func (p *pulse) pingAt(interval time.Duration) time.Time {
	if !p.pinged.IsZero() {
		return p.pinged.Add(interval)
	}
	return p.heard.Add(interval)
}

// ping counts one more ping. It is false if two have had no answer.
func (p *pulse) ping(now time.Time) bool {
	if !p.pinged.IsZero() {
		p.missed++
	}
	if p.missed == 2 {
		return false
	}
	p.pinged = now
	p.pings++
	return true
}

func (w *worker) watchdogAt() time.Time {
	if w.tasks.empty() {
		return time.Time{}
	}
	return w.pulse.beatBy(w.opts.Watchdog)
}

func (w *worker) pingAt() time.Time {
	if w.leaving || w.tasks.deaf() {
		return time.Time{}
	}
	return w.pulse.pingAt(w.opts.PingInterval)
}

// checkPulse ends a worker that says nothing.
func (w *worker) checkPulse() {
	switch {
	case w.due(w.watchdogAt()):
		w.force(WhyWatchdog, fmt.Errorf("it said nothing for %v", w.opts.Watchdog))
	case !w.due(w.pingAt()):
	case w.pulse.ping(w.now):
		w.do(effPing{w.key, w.pulse.pings})
	default:
		w.force(WhyHung, errNoPong)
	}
}

// descendants is what is known of the memory of the processes that a worker has
// started. They are looked at less often than the worker, as long as it has room.
type descendants struct {
	rss     int64 // in bytes, when they were last looked at
	looking bool  // a look is under way
	lookAt  time.Time
}

// sampled looks at the memory of a worker, and reports whether it should be replaced
// because that is too much.
func (w *worker) sampled(rss int64) bool {
	r, d := &w.opts.Recycle, &w.descendants
	limit := min(orMax(r.MaxRSS), orMax(r.MaxRSSHard))
	if limit == orMax(0) {
		return false
	}
	if !d.looking && (w.due(d.lookAt) || d.lookAt.IsZero() || rss+d.rss > limit/5*4) {
		d.looking, d.lookAt = true, w.now.Add(treePace)
		w.do(effTree{w.key})
	}
	return w.checkMemory(rss + d.rss)
}

// treeSampled is sampled with the memory of all descendants.
func (w *worker) treeSampled(ev evTree) bool {
	w.descendants.looking = false
	if ev.rss <= 0 {
		return false
	}
	w.descendants.rss = max(ev.rss-ev.own, 0)
	return w.checkMemory(ev.rss)
}

// checkMemory kills a worker with more memory than MaxRSSHard, and reports whether one
// with more than MaxRSS should be replaced. A worker that has too much before its first
// task stays, since its successor would have as much.
func (w *worker) checkMemory(rss int64) bool {
	r := &w.opts.Recycle
	if rss > orMax(r.MaxRSSHard) && w.phase < ended {
		w.kill(WhyMemory, fmt.Errorf("%d MiB, more than %d", rss>>20, r.MaxRSSHard>>20))
		return false
	}
	return rss > orMax(r.MaxRSS) && w.phase == ready && w.done > 0
}

// orMax is the limit, or none.
func orMax(limit int64) int64 {
	if limit <= 0 {
		return 1<<63 - 1
	}
	return limit
}
