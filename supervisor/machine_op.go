package supervisor

import (
	"errors"
	"fmt"
)

// This file handles operator requests in the state machine. They do not count as restarts and do not
// wait for a backoff.

var (
	errStopping   = stoppingError{}
	errTerminated = errors.New("the child was terminated")
	errRestarted  = errors.New("the child was restarted")
	errNoChild    = errors.New("the child has been removed")
)

// stoppingError counts as ErrNotRunning, so that a caller can treat all stages of a restart alike.
type stoppingError struct{}

func (stoppingError) Error() string { return "its supervisor is stopping" }
func (stoppingError) Unwrap() error { return ErrNotRunning }

// requests tracks the operator requests that have no reply yet.
type requests struct {
	*driver
	open map[int]*pending
}

// pending is a request in progress.
type pending struct {
	left int   // number of steps that it still waits for
	err  error // the first error from any step
}

// waiter is a request that waits for a child to come up or to stop, in generation gen or later.
type waiter struct {
	req  int
	goal phase // up, or over to wait until the child has stopped
	gen  int
}

// begin opens a request. The reply is sent once done has been called for the begin and for each
// await.
func (r *requests) begin(req int) { r.open[req] = &pending{left: 1} }

// done completes one step of a request, and sends the reply after the last one.
func (r *requests) done(req int, err error) {
	p := r.open[req]
	if p.err == nil {
		p.err = err
	}
	p.left--
	if p.left == 0 {
		delete(r.open, req)
		r.do(actReply{req, p.err})
	}
}

// await makes a request wait until a child reaches the phase goal.
func (r *requests) await(k *kid, req int, goal phase, gen int) {
	r.open[req].left++
	k.waiters = append(k.waiters, waiter{req, goal, gen})
}

// reached completes the waits for a child to reach the phase goal. err is nil if it has, and
// otherwise explains why it will not.
func (r *requests) reached(k *kid, goal phase, err error) {
	r.complete(k, err, func(w waiter) bool { return w.goal == goal && w.gen <= k.gen })
}

// neverUp fails every wait for the child to come up.
func (r *requests) neverUp(k *kid, err error) {
	r.complete(k, err, func(w waiter) bool { return w.goal == up })
}

// failed fails the waits for this generation of the child to come up, with the reason for its exit.
func (r *requests) failed(k *kid, exit Exit) {
	switch {
	case len(k.waiters) == 0: // the usual case; no error needs to be built
	case exit.Err == nil:
		r.reached(k, up, fmt.Errorf("%s ended: %v", exit.ID, exit.Reason))
	default:
		r.reached(k, up, fmt.Errorf("%s: %w", exit.ID, exit.Err))
	}
}

func (r *requests) complete(k *kid, err error, which func(waiter) bool) {
	if len(k.waiters) == 0 {
		return
	}
	rest := k.waiters[:0]
	for _, w := range k.waiters {
		if which(w) {
			r.done(w.req, err)
		} else {
			rest = append(rest, w)
		}
	}
	k.waiters = rest
}

// refusal returns why the supervisor accepts no requests, or nil if it does.
func (m *machine) refusal() error {
	switch {
	case m.ending:
		return errStopping
	case m.parked:
		return ErrNotRunning
	}
	return nil
}

// on opens a request about one child and calls f with the child's position. The request fails instead
// if the supervisor is shutting down or parked, or the child has been removed.
func (m *machine) on(req, key int, f func(p int)) {
	m.requests.begin(req)
	p, found := m.find(key)
	switch {
	case m.refusal() != nil:
		m.requests.done(req, m.refusal())
	case !found || m.kids[p].forget:
		m.requests.done(req, errNoChild)
	default:
		f(p)
		m.requests.done(req, nil)
	}
}

// onAdd appends new children and starts them.
func (m *machine) onAdd(ev evAdd) {
	m.requests.begin(ev.req)
	if err := m.refusal(); err != nil {
		m.requests.done(ev.req, err)
		return
	}
	for _, n := range ev.kids {
		k := m.add(n)
		// A child from System.Add that fails to start is removed again, and the caller gets the
		// error. A child that was added by scaling is restarted like any other, so that the requested
		// size is reached, unless it is optional.
		k.fresh = m.spec.Strategy != Dynamic || n.spec.Optional
		m.do(actAdd{k.key, n})
		m.requests.await(k, ev.req, up, k.gen+1)
		if m.plan.step == none {
			m.begin(len(m.kids) - 1)
		}
	}
	m.requests.done(ev.req, nil)
}

func (m *machine) onTerminate(ev evTerminate) {
	m.on(ev.req, ev.i, func(p int) {
		m.requests.await(m.kids[p], ev.req, over, 0)
		m.terminate(p, ev.remove || m.spec.Strategy == Dynamic)
	})
}

// terminate stops a child and prevents its restart.
func (m *machine) terminate(p int, remove bool) {
	k := m.kids[p]
	k.restartNow = false
	k.hold = true
	k.forget = remove
	m.requests.neverUp(k, errTerminated)
	if !k.phase.alive() {
		m.do(actDown{k.key, k.gen})
		m.terminated(p)
		return
	}
	m.askToStop(p)
}

// terminated completes a terminate request once the child has stopped.
func (m *machine) terminated(p int) {
	k := m.kids[p]
	if k.phase != gone {
		k.markStopped(over)
	}
	k.hold = false
	k.fresh = false
	k.everUp = true
	if k.forget {
		m.remove(p)
	}
	m.requests.reached(k, over, nil)
}

// onShrink removes the children with the highest slot numbers.
func (m *machine) onShrink(ev evShrink) {
	m.requests.begin(ev.req)
	if err := m.refusal(); err != nil {
		m.requests.done(ev.req, err)
		return
	}
	slots := m.slots()
	for _, k := range slots[min(max(ev.size, 0), len(slots)):] {
		p, _ := m.find(k.key)
		m.requests.await(k, ev.req, over, 0)
		m.terminate(p, true)
	}
	m.requests.done(ev.req, nil)
}

// onRestart handles an operator's restart. A running child is restarted as if it had failed, so the
// strategy may restart siblings too. A child that is not running is started alone.
func (m *machine) onRestart(ev evRestart) {
	m.on(ev.req, ev.i, func(p int) {
		k := m.kids[p]
		m.requests.reached(k, over, errRestarted)
		k.hold = false
		k.series.Reset()
		m.requests.await(k, ev.req, up, k.gen+1)
		switch {
		case k.phase.alive():
			m.restartLive(p)
		case k.phase != queued:
			m.restartDead(p)
		}
	})
}

func (m *machine) restartLive(p int) {
	k := m.kids[p]
	switch {
	case m.independent():
		k.restartNow = true
		m.askToStop(p)
	case m.planned(p):
		m.plan.delay = 0
	default:
		m.stopFrom(m.group(p), k.key, 0)
	}
}

func (m *machine) restartDead(p int) {
	k := m.kids[p]
	switch {
	case m.plan.step == pause && p >= m.plan.from:
		k.setPhase(idle)
		m.startFrom(m.plan.from)
	case m.planned(p):
		m.plan.delay = 0
		k.setPhase(idle)
	case m.plan.step == startAll && p >= m.plan.cursor && k.phase != waiting:
		k.setPhase(idle) // the plan will start it when it gets there
	default:
		m.begin(p)
	}
}
