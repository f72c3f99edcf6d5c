package process

import (
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file handles a worker from the request to start it until its hello frame.

// startDelayed suspends the start timeout while the process cannot be started for a reason that is
// not its fault, such as a lack of resources.
func (w *worker) startDelayed(err error) {
	if w.phase == spawning {
		w.until.hello = time.Time{}
		w.step = "waiting to start: " + err.Error()
		w.do(effStep{w.key, w.step})
	}
}

// loading restarts the start timeout, which then limits how long the template may take to load.
func (w *worker) loading() {
	if w.phase == spawning {
		w.until.hello = w.now.Add(w.opts.StartTimeout)
		w.step = "loading the application"
		w.do(effStep{w.key, w.step})
	}
}

func (w *worker) spawned() {
	if w.phase == spawning {
		if w.step != "" {
			w.step = ""
			w.do(effStep{w.key, ""})
		}
		w.phase = booting
		w.born = w.now
		w.until.hello = w.now.Add(w.opts.StartTimeout)
		w.sampleAt = w.now.Add(sampleInterval)
	}
}

// helloOverdue handles the start timeout. Time that the worker spent waiting for a CPU does not
// count. Otherwise, on a busy machine, it would be killed repeatedly before it was ready, and its
// pool would end up parked.
func (w *worker) helloOverdue() {
	limit := w.opts.StartTimeout
	if w.phase == spawning {
		w.until.hello = time.Time{}
		w.force(WhyStart, fmt.Errorf("the worker process could not be started within %v (start_timeout)", limit))
		return
	}
	var waited time.Duration
	if w.waited != nil {
		waited = w.waited(w.key)
	}
	by := w.born.Add(limit + min(waited, (maxStartFactor-1)*limit))
	if by.Sub(w.now) >= limit/16 { // skip tiny extensions, which would repeat many times
		w.until.hello = by
		return
	}
	w.until.hello = time.Time{}
	w.force(WhyStart, noHello(w.now.Sub(w.born), waited, limit))
}

// noHello returns the error for a worker that has not sent its hello frame in time.
func noHello(lived, waited, limit time.Duration) error {
	lived = lived.Round(limit / 100)
	waited = waited.Round(limit / 100)
	if waited > lived/2 {
		return fmt.Errorf("the worker sent no hello frame within %v, of which it waited %v for a CPU: the machine is overloaded (start_timeout is %v)", lived, waited, limit)
	}
	return fmt.Errorf("the worker sent no hello frame within %v (start_timeout is %v)", lived, limit)
}

// hello handles the hello frame. It marks the worker as ready, or kills it if the frame shows that it
// is unusable. It reports whether the worker is now ready.
func (w *worker) hello(f *mwp.Frame) bool {
	if w.phase != booting { // the worker is already being stopped
		return false
	}
	adopt, err := checkHello(f, w.opts)
	if err != nil {
		w.kill(WhyStart, supervisor.Fatal(err))
		return false
	}
	w.phase = ready
	w.until.hello = time.Time{}
	w.defined = f.Tasks
	o := w.opts.forWorker(f.Concurrency)
	w.tasks.opts = o
	w.tasks.slots = min(o.Concurrency, o.Pipeline, f.Concurrency)
	w.liveness.beats = slices.Contains(f.Caps, mwp.CapBeat)
	w.tasks.pull = slices.Contains(f.Caps, mwp.CapPull) || slices.Contains(f.Caps, mwp.CapDecline)
	queues := o.Ahead > 0 || o.Pipeline > o.Concurrency
	if queues && w.tasks.pull && w.enablePackets != nil && w.enablePackets(w.key) {
		w.tasks.packets = true
		w.tasks.ahead = o.Ahead
	}
	w.wantsStopSignal = slices.Contains(f.Caps, mwp.CapStopSignal)
	w.tasks.keep = slices.Contains(f.Caps, mwp.CapKeep)
	w.tasks.canSignal = slices.Contains(f.Caps, mwp.CapCancelSignal)
	w.tasks.canCancel = !w.tasks.pull || w.tasks.canSignal || slices.Contains(f.Caps, mwp.CapCancel)
	w.marksPartial = slices.Contains(f.Caps, mwp.CapPartial)
	w.hearsCancel = slices.Contains(f.Caps, mwp.CapCancel) || slices.Contains(f.Caps, mwp.CapCancelSignal) || f.Concurrency > 1
	if life := w.opts.Recycle.Lifetime; life > 0 {
		w.expires = w.now.Add(time.Duration(w.jittered(float64(life), w.opts.Recycle.Jitter)))
	}
	if adopt != nil {
		w.do(effAdopt{adopt})
	}
	w.do(effWelcome{w.key, w.tasks.slots, w.tasks.ahead, f.Concurrency, w.beatInterval()})
	return true
}

// anyConcurrency is the highest concurrency of a pool. A worker that announces it leaves the choice to
// the pool.
const anyConcurrency = 10_000

// forWorker returns the options for a worker that has announced a concurrency; see MaxConcurrency.
func (o *Options) forWorker(announced int) *Options {
	n := min(announced, o.MaxConcurrency)
	if n <= o.Concurrency || announced >= anyConcurrency {
		return o
	}
	raised := *o
	raised.Concurrency = n
	raised.Pipeline = max(o.Pipeline, n)
	raised.Ahead = 0
	return &raised
}
