package process

import (
	"fmt"
	"slices"
	"time"
)

// liveness tracks whether a worker is responsive. A busy worker must send a frame regularly, if it
// supports heartbeats. An idle worker must reply to pings.
type liveness struct {
	beats     bool
	busy      time.Time // when the worker last went from idle to busy
	lastFrame time.Time // when the last frame arrived
	pinged    time.Time // when the unanswered ping was sent; zero if there is none
	pings     uint64
	missed    int
}

// onFrame records that a frame has arrived. Any frame counts as a reply to a ping.
func (p *liveness) onFrame(now time.Time) {
	p.lastFrame = now
	p.pinged = time.Time{}
	p.missed = 0
}

// onBusy records that an idle worker got a task, and stops waiting for a reply to a ping.
func (p *liveness) onBusy(now time.Time) {
	p.busy = now
	p.pinged = time.Time{}
	p.missed = 0
}

// heartbeatDeadline returns the time by which a busy worker must send a frame, or zero if there is no
// limit.
func (p *liveness) heartbeatDeadline(watchdog time.Duration) time.Time {
	switch {
	case watchdog <= 0 || !p.beats:
		return time.Time{}
	case p.busy.After(p.lastFrame):
		return p.busy.Add(watchdog)
	default:
		return p.lastFrame.Add(watchdog)
	}
}

// pingAt returns when the next ping is due, which is also when the previous one counts as missed.
func (p *liveness) pingAt(interval time.Duration) time.Time {
	if !p.pinged.IsZero() {
		return p.pinged.Add(interval)
	}
	return p.lastFrame.Add(interval)
}

// ping records that another ping is sent. It returns false instead if the worker has missed two.
func (p *liveness) ping(now time.Time) bool {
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
	return w.liveness.heartbeatDeadline(w.opts.Watchdog)
}

// pingAt returns when the worker is next pinged, or zero if it is not. A task can keep a healthy process
// from replying, for example by holding Python's GIL. Unless the watchdog is on, a worker is therefore
// not pinged while it runs a task that is within its time limit.
func (w *worker) pingAt() time.Time {
	if w.tasks.overdue > 0 {
		return w.overduePingAt()
	}
	inTime := func(c *call) bool { return c.cancelled != cancelTimeout }
	if w.leaving || w.tasks.notReading() || w.opts.Watchdog <= 0 && slices.ContainsFunc(w.tasks.open, inTime) {
		return time.Time{}
	}
	return w.liveness.pingAt(w.opts.PingInterval)
}

// checkLiveness sends a ping if one is due, and stops a worker that is unresponsive.
func (w *worker) checkLiveness() {
	switch {
	case w.due(w.watchdogAt()):
		w.force(WhyWatchdog, fmt.Errorf("the worker sent no heartbeat or other frame for %v", w.opts.Watchdog))
	case w.due(w.pingAt()):
		if isAlive := w.liveness.ping(w.now); isAlive {
			w.do(effPing{w.key, w.liveness.pings})
		} else {
			w.force(WhyHung, errNoPong)
		}
	}
}

// descendants tracks the memory of the processes that a worker has started. It is sampled less often
// than the worker's own memory, unless the total is close to the limit.
type descendants struct {
	rss      int64 // bytes at the last sample
	sampling bool  // a sample is in progress
	sampleAt time.Time
}

// sampled handles a sample of the worker's own memory, and reports whether the worker should be
// replaced for using too much.
func (w *worker) sampled(rss int64) bool {
	r := &w.opts.Recycle
	d := &w.descendants
	limit := min(orMax(r.MaxRSS), orMax(r.MaxRSSHard))
	if limit == orMax(0) {
		return false
	}
	if !d.sampling && (w.due(d.sampleAt) || d.sampleAt.IsZero() || rss+d.rss > limit/5*4) {
		d.sampling = true
		d.sampleAt = w.now.Add(treeSampleInterval)
		w.do(effTree{w.key})
	}
	return w.checkMemory(rss + d.rss)
}

// treeSampled is like sampled, for a sample that includes the worker's descendants.
func (w *worker) treeSampled(ev evTree) bool {
	w.descendants.sampling = false
	if ev.rss <= 0 {
		return false
	}
	w.descendants.rss = max(ev.rss-ev.own, 0)
	return w.checkMemory(ev.rss)
}

// checkMemory kills a worker that exceeds MaxRSSHard, and reports whether it should be replaced for
// exceeding MaxRSS. A worker is not replaced before it has completed a task, because its replacement
// would use just as much memory.
func (w *worker) checkMemory(rss int64) bool {
	r := &w.opts.Recycle
	if rss > orMax(r.MaxRSSHard) && w.phase < ended {
		w.kill(WhyMemory, fmt.Errorf("the worker uses %d MiB, above its hard limit of %d MiB", rss>>20, r.MaxRSSHard>>20))
		return false
	}
	return rss > orMax(r.MaxRSS) && w.phase == ready && w.done > 0
}

// orMax returns limit, or the largest int64 if no limit is set.
func orMax(limit int64) int64 {
	if limit <= 0 {
		return 1<<63 - 1
	}
	return limit
}
