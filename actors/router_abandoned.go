package actors

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// This file handles a pool whose slots are occupied by abandoned tasks. Their goroutines cannot be
// killed, so restarting a worker or the pool would not help. Only a restart of the program does.

// heldNoSlots is the reason why such a pool does not consume.
const heldNoSlots = "abandoned tasks occupy all slots"

// escalateAfter is how long a pool may be without a usable slot before it ends the program. A handler
// that is only slow to return gets this time to free its slot.
const escalateAfter = 30 * time.Second

// abandonedTasks is a pool's state for this case. The router writes it.
type abandonedTasks struct {
	noSlots  atomic.Pointer[error] // set while abandoned tasks occupy all slots
	escalate func(error)           // shuts the System down, and makes Run return the error
}

// checkSlots makes the pool return its jobs and stop consuming when abandoned tasks occupy all its
// slots, and lets it continue when a slot is free again.
func (d *dispatcher) checkSlots() {
	p := d.pool
	switch none := d.hasNoSlots(); {
	case none == (p.abandoned.noSlots.Load() != nil):
		return
	case none:
		err := fmt.Errorf("%s (%d): their handlers have not returned after their timeout", heldNoSlots, int(p.size.Load())*p.Slots)
		p.abandoned.noSlots.Store(&err)
		p.log.Error("the pool cannot run jobs and returns them to the queue", "err", err, "do", p.abandonedRemedy())
		time.AfterFunc(escalateAfter, func() { p.escalateNoSlots(&err) })
	default:
		p.abandoned.noSlots.Store(nil)
		p.log.Info("the pool has a free slot again and continues")
	}
	p.send(p.broker, &intakeChanged{pool: p})
}

// hasNoSlots reports whether abandoned tasks occupy all slots of all workers. That cannot last in mode
// Process, where the process of such a task is killed.
func (d *dispatcher) hasNoSlots() bool {
	p := d.pool
	rows := p.workers.all()
	size := int(p.size.Load())
	if p.Mode == Process || p.isDraining() || len(rows) < size {
		return false
	}
	for _, w := range rows[:size] {
		if w.stuck < p.Slots {
			return false
		}
	}
	return true
}

// escalateNoSlots shuts the System down, unless the pool has had a free slot since cause was recorded.
func (p *pool) escalateNoSlots(cause *error) {
	if p.abandoned.noSlots.Load() != cause || p.isDraining() || p.Supervise.OnExhausted == supervisor.Park {
		return
	}
	err := &supervisor.ExhaustedError{
		Supervisor: p.Name, Last: supervisor.Exit{ID: "router:" + p.Name, Reason: supervisor.Abnormal, Err: supervisor.Fatal(*cause)},
	}
	p.log.Error("shutting down, because only a restart of the program ends abandoned tasks", "err", *cause)
	p.emit(supervisor.Event{Type: supervisor.EventGaveUp, Kind: treenode.Router, Error: err.Error(), Err: err})
	p.abandoned.escalate(err)
}

func (p *pool) abandonedRemedy() string {
	const fix = "Make the handlers return when their context is cancelled. The log lines \"task abandoned\" name the tasks. "
	if p.Supervise.OnExhausted == supervisor.Park {
		return fix + "Restart the program to end them."
	}
	return fix + fmt.Sprintf("If no slot is free for %v, the program shuts down so that it can be restarted.", escalateAfter)
}

// inspectAbandoned adds a warning to the router's node while abandoned tasks occupy slots.
func (p *pool) inspectAbandoned(n *supervisor.Node) {
	rows := p.workers.all()
	size := int(p.size.Load())
	var occupied int
	for _, w := range rows[:min(size, len(rows))] {
		occupied += max(int(w.abandoned.Load())-p.Slots, 0)
	}
	if occupied == 0 {
		return
	}
	n.LastError = fmt.Sprintf("abandoned tasks occupy %d of %d slots", occupied, size*p.Slots)
	cause := fmt.Sprintf("Tasks that did not return after their timeout were abandoned, and occupy %d of the pool's %d slots.", occupied, size*p.Slots)
	if p.abandoned.noSlots.Load() != nil {
		cause += " The pool has returned its other jobs to the queue."
	}
	n.Warnings = append(n.Warnings, supervisor.Warning{Kind: warning.TasksAbandoned, Name: p.Name, Cause: cause, Remedy: p.abandonedRemedy()})
}

// timeoutOf returns the timeout of a task, or 0 if it has none. m may be nil.
func (p *pool) timeoutOf(m *task.Message) time.Duration {
	if m == nil {
		return p.Timeout
	}
	own := p.Timeouts[m.Name]
	isStricter := p.Timeout == 0 || own < p.Timeout
	if own > 0 && isStricter {
		return own
	}
	return p.Timeout
}

// watchOwnTimeout has the router abandon a task that outlives its entry in Pool.Timeouts. The router
// cannot schedule that itself, because it assigns a message before the task's name is known.
func (p *pool) watchOwnTimeout(t *taskContext, limit time.Duration) {
	cancel := t.stopTimer
	timer := time.AfterFunc(limit+p.AbandonAfter, func() {
		t.run.overdue.Store(true)
		p.toRouter(&sweep{})
	})
	t.stopTimer = func() { timer.Stop(); cancel() }
}

// overdue is the error of a task whose handler did not return in time.
func overdue(limit, grace time.Duration) error {
	return fmt.Errorf("%w (%v), and its handler has not returned %v after its context was cancelled", ErrTimeout, limit, grace)
}
