package process

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// worker is what the machine knows of one process, and decides how it lives and
// ends. Whether it should be replaced it can only report: that is the machine's.
type worker struct {
	*driver
	key       int
	opts      *Options
	phase     phase
	hearsStop bool   // it wants to be told that its pool stops, and has not been
	leaving   bool   // it gets no more tasks
	asked     bool   // its end is no failure
	why       string // it had to be ended; as in LostError
	err       error  // more about why
	culprit   *call  // it had to be ended because of this one

	step        string   // that it was last at, on its way to the hello
	defined     []string // the task names in its hello
	session     mwp.Session
	tasks       pipeline
	pulse       pulse
	descendants descendants
	done        int // answers
	limit       int // answers until it is replaced, 0: no limit

	// Moments; zero: none.
	born     time.Time // when it began to be a process
	until    limits
	expires  time.Time
	sampleAt time.Time
}

// limits are the moments at which a worker is ended by force. Zero is none.
type limits struct {
	hello time.Time // it must be ready
	leave time.Time // it must have finished, as it was told to
	exit  time.Time // its pipe is closed
	dump  time.Time // it has had the time to write its stacks
}

type phase uint8

const (
	spawning phase = iota // not yet a process
	booting               // no hello yet
	ready
	dumping // it writes its stacks, TERM follows
	ended   // TERM or KILL was sent; only its exit is waited for
)

var (
	errClosedPipe = errors.New("it closed its pipe and lived on")
	errNoPong     = errors.New("it did not answer two pings")

	errIgnoredCancel = errors.New("the task was cancelled and did not end")
)

func (w *worker) takesTasks() bool {
	spent := w.opts.Recycle.Strict && w.limit > 0 && w.done+len(w.tasks.open) >= w.limit
	return w.phase == ready && !w.leaving && w.until.exit.IsZero() && !spent
}

// wake is when the next of its moments comes; zero: none does.
func (w *worker) wake() time.Time {
	u := &w.until
	at := earliest(w.sampleAt, u.hello, u.leave, u.exit, u.dump)
	if w.phase != ready {
		return at
	}
	return earliest(at, w.expires, w.watchdogAt(), w.pingAt(), w.tasks.stallAt(), w.tasks.lookAt)
}

// checkPhase ends a worker that has been in a phase for too long.
func (w *worker) checkPhase() {
	switch {
	case w.due(w.until.hello):
		w.helloOverdue()
	case w.due(w.until.dump):
		w.term()
	case w.due(w.until.exit):
		w.kill(WhyProtocol, cmp.Or(w.err, errClosedPipe))
	case w.due(w.until.leave):
		w.until.leave = time.Time{}
		w.term()
	}
	if w.due(w.sampleAt) {
		w.sampleAt = w.now.Add(samplePace)
		w.do(effSample{w.key})
	}
}

// waits is called when the system has no room for the process, which is no fault of it.
func (w *worker) waits(err error) {
	if w.phase == spawning {
		w.until.hello, w.step = time.Time{}, "waits to be started: "+err.Error()
		w.do(effStep{w.key, w.step})
	}
}

func (w *worker) spawned() {
	if w.phase == spawning {
		if w.step != "" {
			w.step = ""
			w.do(effStep{w.key, ""})
		}
		w.phase, w.born, w.until.hello = booting, w.now, w.now.Add(w.opts.StartTimeout)
		w.sampleAt = w.now.Add(samplePace)
	}
}

// helloOverdue is called when a worker should have said hello. It gets the time back for which
// it has waited for a processor. On a busy machine it would be killed again and again before
// it is ready otherwise, and in the end its pool would be parked.
func (w *worker) helloOverdue() {
	limit := w.opts.StartTimeout
	if w.phase == spawning {
		w.until.hello = time.Time{}
		w.force(WhyStart, fmt.Errorf("the system did not start it within %v (start_timeout)", limit))
		return
	}
	var waited time.Duration
	if w.waited != nil {
		waited = w.waited(w.key)
	}
	by := w.born.Add(limit + min(waited, (starvation-1)*limit))
	if by.Sub(w.now) >= limit/16 { // else it would get a little more again and again
		w.until.hello = by
		return
	}
	w.until.hello = time.Time{}
	w.force(WhyStart, noHello(w.now.Sub(w.born), waited, limit))
}

// noHello is the error of a worker that has not said hello in time.
func noHello(lived, waited, limit time.Duration) error {
	lived, waited = lived.Round(limit/100), waited.Round(limit/100)
	if waited > lived/2 {
		return fmt.Errorf("no hello within %v, of which it waited %v for a processor: the machine is too busy for it (start_timeout is %v)", lived, waited, limit)
	}
	return fmt.Errorf("no hello within %v (start_timeout is %v)", lived, limit)
}

// hello makes a worker ready, or ends one that can never be. It reports whether it
// is ready now.
func (w *worker) hello(f *mwp.Frame) bool {
	if w.phase != booting { // it is being ended
		return false
	}
	adopt, err := checkHello(f, w.opts)
	if err != nil {
		w.kill(WhyStart, supervisor.Fatal(err))
		return false
	}
	w.phase, w.until.hello, w.defined = ready, time.Time{}, f.Tasks
	w.tasks.slots = min(w.opts.Concurrency, w.opts.Pipeline, f.Concurrency)
	w.pulse.beats = slices.Contains(f.Caps, mwp.CapBeat)
	w.tasks.pull = slices.Contains(f.Caps, mwp.CapPull)
	queues := w.opts.Ahead > 0 || w.opts.Pipeline > w.opts.Concurrency
	if queues && w.tasks.pull && w.pulls != nil && w.pulls(w.key) {
		w.tasks.packets, w.tasks.ahead = true, w.opts.Ahead
	}
	w.hearsStop = slices.Contains(f.Caps, mwp.CapStopSignal)
	w.tasks.canSignal = slices.Contains(f.Caps, mwp.CapCancelSignal)
	w.tasks.canCancel = !w.tasks.pull || w.tasks.canSignal || slices.Contains(f.Caps, mwp.CapCancel)
	if life := w.opts.Recycle.Lifetime; life > 0 {
		w.expires = w.now.Add(time.Duration(w.jittered(float64(life), w.opts.Recycle.Jitter)))
	}
	if adopt != nil {
		w.do(effAdopt{adopt})
	}
	w.do(effWelcome{w.key, w.tasks.slots, w.tasks.ahead, f.Concurrency})
	return true
}

// tooOld reports whether a worker should be replaced because it has lived for as
// long as it may.
func (w *worker) tooOld() bool {
	if !w.due(w.expires) {
		return false
	}
	w.expires = w.now.Add(retryPace) // if the new one does not get ready
	return true
}

// run writes a task to the worker.
func (w *worker) run(c *call) {
	if w.tasks.empty() {
		w.pulse.gotBusy(w.now)
	}
	c.frame.ID = w.session.Issue()
	w.tasks.add(c)
}

// settled answers a task with what the worker said. It reports whether the worker
// should be replaced because that was its last one.
func (w *worker) settled(f *mwp.Frame) bool {
	c := w.tasks.find(f.ID)
	w.done++
	c.result = f
	w.tasks.noteEnd(c)
	if isUnknownTask(&c.frame, f, w.defined) {
		w.tasks.answer(c, unknownTask(&c.frame, f, w.defined))
	} else {
		w.tasks.answer(c, answerOf(f, c.cancelled))
	}
	w.limitExit()
	if r := &w.opts.Recycle; r.Strict && r.MaxRSS > 0 { // before it gets the next one
		w.do(effSample{w.key})
	}
	return w.limit > 0 && w.done >= w.limit
}

// takenBack returns the tasks that the worker had not read to their callers. It begins with the
// last one, so that none of them moves up and counts as begun.
func (w *worker) takenBack(ids []uint64) {
	for _, id := range slices.Backward(ids) {
		if c := w.tasks.find(id); c != nil {
			w.session.Withdraw(id)
			w.tasks.answer(c, ErrTakenBack)
		}
	}
	w.limitExit()
}

// refused discards a task that does not fit into a frame.
func (w *worker) refused(ev evRefused) {
	if c := w.tasks.find(ev.id); c != nil {
		w.session.Abandon(ev.id)
		w.tasks.answer(c, task.Discard(ev.err))
		w.limitExit()
	}
}

// checkTasks notices a worker that has stalled, and ends one whose task was cancelled and has
// not ended in time.
func (w *worker) checkTasks() {
	if w.due(w.tasks.stallAt()) {
		w.tasks.stopQueueing()
	}
	c := w.tasks.overdue()
	if c == nil {
		return
	}
	w.culprit = c
	switch c.cancelled {
	case cancelRevoked:
		w.force(WhyOperator, errIgnoredCancel)
	case cancelShutdown:
		w.force(WhyShutdown, errIgnoredCancel)
	default:
		w.force(WhyTimeout, nil)
	}
}

// closed is called when nothing more can come from a worker.
func (w *worker) closed(err error) {
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		w.kill(WhyProtocol, err)
		return
	}
	w.cutOff(err)
	if !w.tasks.empty() { // leaving or not, it cannot answer them any more
		w.expectExit()
	}
}

// broken is called when nothing more can be written to a worker.
func (w *worker) broken(ev evBroken) {
	if ev.hung {
		w.force(WhyHung, ev.err)
		return
	}
	for _, c := range w.tasks.open {
		c.unsent = ev.id != 0 && c.frame.ID >= ev.id
	}
	w.cutOff(ev.err)
}

// exited says that the tasks from one on were not begun. That counts for a worker that has
// ended by itself: one that reads nothing until it is ended would be given them for ever.
func (w *worker) exited(unread uint64) {
	if w.why != "" || unread == 0 {
		return
	}
	for _, c := range w.tasks.open {
		c.unsent = c.unsent || c.frame.ID >= unread
	}
}

// cutOff bounds how long a worker lives whose pipe is closed. One that was told
// to finish has its own limit.
func (w *worker) cutOff(err error) {
	w.err = cmp.Or(w.err, err)
	if !w.leaving {
		w.expectExit()
	}
}

// expectExit gives a worker whose pipe is closed a moment to exit.
func (w *worker) expectExit() {
	if w.phase < dumping && w.until.exit.IsZero() {
		w.until.exit = w.now.Add(closedTime)
	}
}

// kill ends a worker at once.
func (w *worker) kill(why string, err error) {
	w.blame(why, err)
	w.phase, w.until = ended, limits{}
	w.do(effKill{w.key})
}

// force ends a worker that hangs, step by step: it may write its stacks, then TERM, then KILL.
func (w *worker) force(why string, err error) {
	if w.phase >= dumping {
		return
	}
	w.blame(why, err)
	if w.phase == spawning { // there is nothing to look at yet
		w.term()
		return
	}
	w.do(effDump{w.key, w.opts.Timeout.DumpSignal})
	if w.opts.Timeout.DumpSignal == 0 {
		w.term()
		return
	}
	w.phase, w.until = dumping, limits{dump: w.now.Add(dumpTime)}
}

func (w *worker) term() {
	w.phase, w.until = ended, limits{}
	w.do(effTerm{w.key})
}

// blame notes why a worker is ended. What came first is the reason, except that
// nothing it says counts after it broke the protocol.
func (w *worker) blame(why string, err error) {
	if w.why == "" || why == WhyProtocol {
		w.why, w.err = why, err
	}
}

// leave makes room for another worker. This one finishes the tasks that it has and
// then ends; it has as long as its tasks may take.
func (w *worker) leave() { w.drain(w.opts.Timeout.Hard) }

// endWithSlot is leave at the end of the slot: the worker has as long as the drain
// may take, and no time for tasks that nobody waits for.
func (w *worker) endWithSlot() {
	if w.phase == ready {
		if w.tasks.unwanted() {
			w.leaving, w.asked = true, true
			w.term()
			return
		}
		w.until.leave = earliest(w.until.leave, w.now.Add(w.opts.DrainTimeout))
	}
	w.drain(w.opts.DrainTimeout)
}

func (w *worker) drain(left time.Duration) {
	switch {
	case w.phase >= dumping:
		w.leaving, w.asked = true, w.asked || w.why == ""
	case w.phase < ready: // it has no tasks
		w.leaving, w.asked = true, true
		w.term()
	case !w.leaving: // one that is leaving has been told
		w.leaving, w.asked = true, true
		if w.tasks.empty() {
			w.until.exit = time.Time{}
		}
		w.do(effDrain{w.key, left})
		w.limitExit()
	}
}

// limitExit bounds how long a leaving worker lives that has nothing left to finish.
func (w *worker) limitExit() {
	if w.leaving && w.phase == ready && w.tasks.empty() {
		w.until.leave = earliest(w.until.leave, w.now.Add(exitTime))
	}
}

// cause is the word for the end of a worker.
func (w *worker) cause(exit osproc.Exit) string {
	switch {
	case w.why != "":
		return w.why
	case exit.Cause == osproc.OOMCgroup || exit.Cause == osproc.OOMHost:
		return WhyMemory
	case w.phase < ready:
		return WhyStart
	case w.phase == ended && w.leaving:
		return WhyShutdown
	default:
		return WhyExit
	}
}

// autopsy is what is to be remembered of a dead worker.
func (w *worker) autopsy(why string, exit osproc.Exit) Autopsy {
	a := Autopsy{Exit: exit, Why: why}
	if w.tasks.slots == 0 { // no hello
		a.Step = w.step
	}
	if w.err != nil {
		a.Error = w.err.Error()
	}
	if running := w.tasks.running(); len(running) > 0 {
		a.Task, a.For = running[0].label(), w.now.Sub(running[0].began)
	}
	if w.asked && w.tasks.empty() {
		a.Why = ""
	}
	return a
}

// loss is the answer for a task of a dead worker.
func (w *worker) loss(c *call, why string, exit osproc.Exit) error {
	running := w.tasks.running()
	switch at, _ := w.tasks.index(c.frame.ID); {
	case c.unsent || at >= len(running):
		return ErrNotStarted
	case w.culprit != nil && w.culprit != c:
		why = WhyNeighbour
	}
	return &LostError{Why: why, Exit: exit, Err: w.err, Company: len(running) - 1}
}

// blameless says that the end of the worker does not speak against its program:
// it was asked for, or a task is to blame, or the worker has been of use. A task
// under which another one has died already is to blame rather than the program.
func (w *worker) blameless(why string) bool {
	switch {
	case slices.ContainsFunc(w.tasks.running(), func(c *call) bool { return c.suspect }):
		return true
	case w.asked || w.done > 0 || why == WhyOperator || why == WhyTimeout || why == WhyWatchdog:
		return true
	default:
		return why == WhyMemory && !w.tasks.empty()
	}
}
