package process

import (
	"errors"
	"time"

	"github.com/magne-actors/magne-actors/internal/restart"
)

// This file replaces a worker under Options.StopFirst. If the new process does not start, the slot stays without
// one and tries again later. It does not fail, because its supervisor might then stop the pool's other workers,
// which may be the last ones that run. Slot.RetryStarts treats any failed start in that way.

// startBackoff is the time between the failed starts of a slot without Options.StopFirst. It begins low, because
// a single failure is often harmless, as when two workers migrate a database at once.
var startBackoff = restart.Backoff{Initial: time.Second, Factor: 2, Max: recycleRetryDelay}

// claimTurn returns nil if the slot may stop its worker now; see Turns.take.
func (m *machine) claimTurn() error {
	if m.current == nil || !m.current.takesTasks() { // stopping such a worker costs the pool nothing
		return nil
	}
	return m.pool.takeTurn()
}

// stopFirst drains the current worker. The next one is started when all have exited.
func (m *machine) stopFirst() {
	m.stoppedFirst = true
	m.retryAt = time.Time{}
	m.cancelReplacement(nil) // it is automatic, so it has no caller
	if m.current != nil {
		m.current.leave()
	}
}

// stopForRequests drains the current worker once it is the slot's turn, and reports whether all workers have
// exited. A slot that waits for its turn asks again with each sample of its worker.
func (m *machine) stopForRequests() bool {
	switch err := m.claimTurn(); {
	case errors.Is(err, errNotItsTurn):
		return false
	case err != nil:
		m.refuseRequests(err)
		return false
	}
	m.stopFirst()
	return len(m.workers) == 0
}

// lacksWorker reports whether the slot must start a worker at retryAt.
func (m *machine) lacksWorker() bool { return m.stoppedFirst && len(m.workers) == 0 && !m.ending }

// startAfterStop starts a worker that no request waits for.
func (m *machine) startAfterStop() {
	if m.lacksWorker() && !m.now.Before(m.retryAt) {
		m.retryAt = time.Time{}
		m.startCurrent(m.opts)
	}
}
