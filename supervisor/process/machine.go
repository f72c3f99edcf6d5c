package process

import (
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
)

// machine is the whole of what a slot decides, as a function of its state, an
// event and the time. It knows no actor, process, pipe or clock; whoever drives
// it carries out the effects in the order in which they come, and sends evTime
// when wake says so.
//
// At most one worker is current: it gets the tasks, or will once it is ready. A
// second one may be next: it starts to take the place of the current one. All
// others are on their way out, with the tasks that they still have.
//
// A worker decides how it lives and ends itself; a call has what is known of one task.
type machine struct {
	driver
	opts    *Options     // of the next worker, with defaults
	keys    int          // of the last worker
	workers []*worker    // that are not dead, the oldest first
	current *worker      // nil: the slot is ending
	next    *worker      // nil: none is about to take over
	replace *replacement // why there is a next; nil if there is none
	waiting []*call      // accepted and not written yet, in their order

	retryAt  time.Time // after a failed replacement that nobody has asked for
	stopping bool      // the pool does: a worker that says bye needs no successor
	ending   bool
	fatal    error // why it ends; nil: as asked
	quit     bool
	reported Capacity // by the last effCapacity
}

// driver is what the machine and its workers get from the actor, and where they put the
// effects of an event.
type driver struct {
	now    time.Time
	out    []effect
	rnd    func() float64              // in [0, 1)
	waited func(key int) time.Duration // how long a worker has waited for a processor; nil: unknown
	pulls  func(key int) bool          // whether tasks can be taken back from a worker; nil: no
}

func (d *driver) do(e effect) { d.out = append(d.out, e) }

// due reports whether a moment is over. Zero never is.
func (d *driver) due(t time.Time) bool { return !t.IsZero() && !d.now.Before(t) }

// jittered lowers a limit by up to the share of jitter.
func (d *driver) jittered(limit, jitter float64) float64 {
	return limit * (1 - min(max(jitter, 0), 1)*d.rnd())
}

const (
	dumpTime   = 500 * time.Millisecond // for a worker to write its stacks
	closedTime = time.Second            // from the end of its pipe to its exit
	exitTime   = 5 * time.Second        // for a worker without tasks that was told to finish
	cancelTime = 5 * time.Second        // for a cancelled task, if there are not both timeouts
	samplePace = time.Second
	treePace   = 5 * time.Second
	retryPace  = 30 * time.Second // between replacements that fail

	// starvation is up to how many times its start timeout a worker may take to say
	// hello that is kept waiting for a processor.
	starvation = 6
)

func newMachine(o *Options, rnd func() float64) *machine {
	return &machine{opts: o, driver: driver{rnd: rnd}}
}

// on decides. The returned effects are valid until the next call.
func (m *machine) on(ev event, now time.Time) []effect {
	m.out, m.now = m.out[:0], now
	if m.quit {
		m.late(ev)
		return m.out
	}
	switch ev := ev.(type) {
	case evStart:
		m.current = m.spawn(m.opts)
		m.do(effCurrent{m.current.key})
	case evTime:
	case evRun:
		m.onRun(ev.call)
	case evRevoke:
		m.onRevoke(ev)
	case evStopping:
		m.onStopping()
	case evDrain:
		m.end(nil)
	case evKill:
		for _, w := range m.workers {
			w.kill(WhyOperator, nil)
		}
	case evRequest:
		m.onRequest(ev.req)
	case evRequestCancelled:
		m.onRequestCancelled(ev.req)
	case workerEvent:
		if w := m.find(ev.worker()); w != nil {
			m.onWorker(w, ev)
		}
	}
	m.check()
	m.finish()
	return m.out
}

// late answers what comes after the end.
func (m *machine) late(ev event) {
	switch ev := ev.(type) {
	case evRun:
		m.do(effAnswer{0, ev.call, ErrNotStarted})
	case evRequest:
		m.do(effReply{ev.req, errEnding})
	default: // it is about a worker or a task that is over
	}
}

// check does what is due.
func (m *machine) check() {
	for _, w := range m.workers { // for those that are spawned meanwhile nothing is due
		w.checkPhase()
		if w.phase == ready {
			m.recycle(w, w.tooOld())
			w.checkPulse()
			w.checkTasks()
		}
	}
}

// wake is when the next evTime is due; zero: not before another event.
func (m *machine) wake() time.Time {
	var at time.Time
	if m.quit {
		return at
	}
	for _, w := range m.workers {
		at = earliest(at, w.wake())
	}
	return at
}

// earliest is the first of some moments; those that are zero do not count.
func earliest(moments ...time.Time) time.Time {
	var first time.Time
	for _, t := range moments {
		if first.IsZero() || !t.IsZero() && t.Before(first) {
			first = t
		}
	}
	return first
}

// finish moves the waiting tasks on, and ends the slot when no worker is left.
func (m *machine) finish() {
	m.dispatch()
	if m.ending && len(m.workers) == 0 {
		m.quit = true
		m.do(effQuit{m.fatal})
	}
}

// find is nil for a worker that is dead.
func (m *machine) find(key int) *worker {
	for _, w := range m.workers {
		if w.key == key {
			return w
		}
	}
	return nil
}

// calls are those that were written and have no answer, for a driver that fails.
func (m *machine) calls() []*call {
	var all []*call
	for _, w := range m.workers {
		all = append(all, w.tasks.open...)
	}
	return all
}

// onRevoke has the worker that has the task give it up.
func (m *machine) onRevoke(ev evRevoke) {
	if m.withdraw(ev.call) {
		return
	}
	reason := ev.reason
	if m.ending && reason == cancelRevoked {
		reason = cancelShutdown
	}
	for _, w := range m.workers {
		if w.tasks.find(ev.call.frame.ID) == ev.call {
			w.tasks.cancel(ev.call, reason)
			ev.call.revoke(m.now, w.opts)
			w.tasks.watch(ev.call)
		}
	}
}

// onStopping tells the workers that want to know.
func (m *machine) onStopping() {
	m.stopping = true
	for _, w := range m.workers {
		if w.phase == ready && w.hearsStop {
			w.hearsStop = false
			m.do(effStopping{w.key})
		}
	}
}

// spawn starts one more worker.
func (m *machine) spawn(o *Options) *worker {
	m.keys++
	w := &worker{driver: &m.driver, key: m.keys, opts: o}
	w.tasks = pipeline{driver: &m.driver, worker: w.key, opts: o}
	w.limit = int(m.jittered(float64(o.Recycle.MaxTasks), o.Recycle.Jitter))
	if o.Recycle.MaxTasks > 0 {
		w.limit = max(w.limit, 1)
	}
	w.until.hello = m.now.Add(o.StartTimeout)
	m.workers = append(m.workers, w)
	m.do(effSpawn{w.key, o})
	return w
}

// onWorker is for the events of one worker.
func (m *machine) onWorker(w *worker, ev workerEvent) {
	switch ev := ev.(type) {
	case evSpawned:
		w.spawned()
	case evWaits:
		w.waits(ev.err)
	case evUnborn:
		w.blame(WhyStart, ev.err) // it may have been killed meanwhile
		m.workerDied(w, osproc.Exit{})
	case evFrame:
		m.onFrame(w, ev.frame)
	case evClosed:
		w.closed(ev.err)
	case evBroken:
		w.broken(ev)
	case evRefused:
		w.refused(ev)
	case evExited:
		w.exited(ev.unread)
		m.workerDied(w, ev.exit)
	case evSampled:
		m.recycle(w, w.sampled(ev.rss))
	case evTree:
		m.recycle(w, w.treeSampled(ev))
	case evTakenBack:
		w.takenBack(ev.ids)
	}
}

// onFrame is about what a worker says. A reply counts as long as the worker has
// not been found to break the rules.
func (m *machine) onFrame(w *worker, f *mwp.Frame) {
	if w.why == WhyProtocol {
		return
	}
	meaning, err := w.session.Receive(f)
	if err != nil {
		w.kill(WhyProtocol, err)
		return
	}
	w.pulse.heardOf(m.now)
	switch meaning {
	case mwp.Booting:
		w.step = f.Message
		m.do(effStep{w.key, f.Message})
	case mwp.Ready:
		if w.hello(f) {
			m.onReady(w)
		}
	case mwp.Settled:
		m.recycle(w, w.settled(f))
	case mwp.Note:
		switch f.Type {
		case mwp.Begin:
			w.tasks.begun(f)
		case mwp.Progress:
			m.do(effProgress{w.key, f})
		case mwp.Bye:
			m.onBye(w)
		default: // a sign of life, noted above
		}
	case mwp.Late, mwp.Unknown:
		m.do(effLateFrame{})
	}
}

func (m *machine) onReady(w *worker) {
	switch w {
	case m.next:
		m.takeOver()
	case m.current:
		m.do(effReady{})
		m.completed(w)
	}
}

// workerDied answers the tasks of a dead worker, and has it replaced.
func (m *machine) workerDied(w *worker, exit osproc.Exit) {
	m.workers = slices.DeleteFunc(m.workers, func(o *worker) bool { return o == w })
	why := w.cause(exit)
	a, blameless := w.autopsy(why, exit), w.blameless(why)
	w.phase = ended
	m.reportCapacity() // before the answers: who gets one may have the next task ready
	m.do(effRun{w.key, nil})
	for _, c := range w.tasks.open {
		m.do(effAnswer{w.key, c, w.loss(c, why, exit)})
	}
	lost := &LostError{Why: why, Exit: exit, Err: w.err}
	m.do(effDied{w.key, a, a.Why == "", w == m.current && !m.ending && m.next == nil && !blameless})
	w.tasks.open = nil
	switch w {
	case m.next:
		m.next = nil
		m.failed(&slotError{a.line(), lost})
	case m.current:
		m.replaceDead(blameless, lost)
	default: // it was leaving, and nothing waits for it
	}
}

// replaceDead finds a successor for the current worker, which is dead, or ends the slot.
func (m *machine) replaceDead(blameless bool, lost *LostError) {
	m.current = nil
	switch {
	case m.ending:
	case m.next != nil: // it was about to take over anyway
		m.current, m.next = m.next, nil
	case blameless:
		m.cancelReplacement(lost) // it may have been the promoted one
		m.current = m.spawn(m.opts)
	default:
		m.cancelReplacement(lost)
		m.end(lost)
	}
	if m.current != nil {
		m.do(effCurrent{m.current.key})
		return
	}
	m.do(effCurrent{})
}

// end ends the slot: its workers finish what they have.
func (m *machine) end(err error) {
	if m.ending {
		return
	}
	m.ending, m.fatal = true, err
	m.cancelReplacement(errEnding)
	for _, w := range m.workers {
		w.endWithSlot()
	}
}
