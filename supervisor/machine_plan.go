package supervisor

import (
	"slices"
	"time"
)

// advance continues the current plan until it has to wait for a child or a timer. It is called after
// every event.
func (m *machine) advance() {
	if m.plan.step == stopAll {
		m.stopNext()
	}
	if m.plan.step == startAll {
		m.startNext()
	}
	if m.parked && !m.ending && m.plan.step == none {
		m.retry()
	}
	m.startQueued()
}

// startFrom starts the children at positions p and above, each after the previous one is up. A
// dynamic supervisor starts its children concurrently and does not wait for them;
// docs/internals/supervision.md#decisions explains why.
func (m *machine) startFrom(p int) {
	if m.spec.Strategy != Dynamic {
		m.plan = plan{step: startAll, from: p, cursor: p}
		return
	}
	m.plan = plan{}
	if m.parked { // retry starts a single child
		return
	}
	for p := range m.kids {
		m.begin(p)
	}
	m.startQueued() // first, so that whoever waits for this supervisor does not see its children as down
	m.allUp()
}

// startNext starts the next child in the plan, unless the previous one is not up yet.
func (m *machine) startNext() {
	for ; m.plan.cursor < len(m.kids); m.plan.cursor++ {
		switch m.kids[m.plan.cursor].phase {
		case idle:
			m.kids[m.plan.cursor].spawn()
			return
		case starting, ending, stopping, waiting, queued:
			return
		case up, over, gone:
		}
	}
	m.plan = plan{}
	m.allUp()
}

func (m *machine) allUp() {
	if !m.ready {
		m.ready = true
		m.do(actReady{})
	}
}

// begin starts a child that is not running. Under a dynamic supervisor, it queues the child for
// startQueued.
func (m *machine) begin(p int) {
	if m.spec.Strategy != Dynamic {
		m.kids[p].spawn()
		return
	}
	m.kids[p].setPhase(queued)
	m.queue = append(m.queue, m.kids[p].key)
}

// startQueued starts as many queued children of a dynamic supervisor as the limit on concurrent
// starts allows.
func (m *machine) startQueued() {
	if m.spec.Strategy != Dynamic || m.ending {
		return
	}
	for len(m.queue) > 0 && m.breaker.Allows(m.starting) {
		p, found := m.find(m.queue[0])
		m.queue = m.queue[1:]
		if found && m.kids[p].phase == queued {
			m.kids[p].spawn()
		}
	}
}

// stopFrom begins a plan that stops the children at positions p and above. Unless the supervisor is
// shutting down, they are started again after delay.
func (m *machine) stopFrom(p, cause int, delay time.Duration) {
	m.plan = plan{step: stopAll, from: p, cursor: len(m.kids) - 1, cause: cause, delay: delay}
	for j := len(m.kids) - 1; j >= p; j-- {
		switch k := m.kids[j]; k.phase {
		case waiting, queued: // cancel its pending start; the plan decides when, or whether, it starts
			m.do(actDown{k.key, k.gen})
			k.setPhase(idle)
		case over:
			k.setPhase(idle)
		default:
			if m.spec.Parallel {
				m.askToStop(j)
			}
		}
	}
}

// stopNext asks the last running child in the plan to stop, unless it has been asked already. When
// all have stopped, it moves to the plan's next step.
func (m *machine) stopNext() {
	for ; m.plan.cursor >= m.plan.from; m.plan.cursor-- {
		m.askToStop(m.plan.cursor)
		if m.kids[m.plan.cursor].phase.alive() {
			return
		}
	}
	if m.ending {
		m.plan = plan{}
		m.do(actFinish{m.gaveUp})
		return
	}
	if p, found := m.find(m.plan.cause); found {
		m.do(actBackoff{m.plan.cause, m.kids[p].gen, m.plan.delay})
	}
	if m.plan.delay > 0 {
		m.plan.step = pause
		m.plan.token = m.timer(-1, m.plan.delay)
		return
	}
	m.startFrom(m.plan.from)
}

// askToStop asks a child that is starting or up to stop, and sets its shutdown timer. It does nothing
// for a child that is already exiting.
func (m *machine) askToStop(p int) {
	k := m.kids[p]
	if k.phase != starting && k.phase != up {
		return
	}
	k.setPhase(stopping)
	m.do(actStop{k.key, k.gen})
	switch k.shutdown {
	case Infinity:
	case BrutalKill:
		m.onShutdownTimeout(p)
	default:
		k.arm(k.shutdown)
	}
}

// planned reports whether the current plan is stopping child p, in which case its exit is expected.
func (m *machine) planned(p int) bool { return m.plan.step == stopAll && p >= m.plan.from }

// remove forgets a child that is not running.
func (m *machine) remove(p int) {
	k := m.kids[p]
	k.setPhase(gone)
	m.do(actRemove{k.key})
	m.kids = slices.Delete(m.kids, p, p+1)
	if p < m.plan.from {
		m.plan.from--
	}
	if p < m.plan.cursor || p == m.plan.cursor && m.plan.step == stopAll {
		m.plan.cursor--
	}
}
