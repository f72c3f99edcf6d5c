package actors

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
)

// This file tracks whether the processes that autoscaling adds do start. They load the code that is on disk
// now, which may be broken while the running processes are healthy.

// addition is the result of an attempt to add processes.
type addition struct {
	at  time.Time
	err error
}

// lastAddition holds the latest addition of a pool or of a group of shared processes. Any goroutine may use it.
type lastAddition struct{ result atomic.Pointer[addition] }

// note records the result of supervisor.System.Scale, without the prefix that names the operation.
func (l *lastAddition) note(err error) { l.result.Store(&addition{time.Now(), errors.Unwrap(err)}) }

// forget is called when the result no longer matters, or the program has started in another way.
func (l *lastAddition) forget() { l.result.Store(nil) }

func (l *lastAddition) get() addition {
	if a := l.result.Load(); a != nil {
		return *a
	}
	return addition{}
}

// inspect adds the warning program_not_starting to n if the addition has failed.
func (l *lastAddition) inspect(name string, n *supervisor.Node) {
	err := l.get().err
	if err == nil {
		return
	}
	n.Warnings = append(n.Warnings, supervisor.Warning{
		Kind: warning.ProgramNotStarting, Name: name,
		Cause: fmt.Sprintf("The worker program no longer starts, so %s cannot add processes. Its running processes keep working. The error was: %s.", name, errorText(err)),
		Remedy: fmt.Sprintf("Correct the program, or point its link back to the previous release. The next start is tried within %v. "+
			"`magne-actors logs` shows the program's output.", growthPause),
	})
}

// noteProgramStarts ends the warning of the pool or the group in which slot has got a new process.
func (s *System) noteProgramStarts(slot *process.Slot) {
	for _, p := range s.pools.all() {
		if slices.ContainsFunc(p.workers.all(), func(w *workerRow) bool { return w.slot == slot }) {
			p.scaling.added.forget()
		}
		if slices.ContainsFunc(p.processes.shared.all(), func(shared *sharedSlot) bool { return shared.Slot == slot }) {
			p.processes.shared.added.forget()
		}
	}
}

// exceedsMinimum reports whether the pool has that many workers only while the load requires it.
func (p *pool) exceedsMinimum(workers int) bool {
	size := p.scaling.size.Load()
	return size != nil && workers > size.Min
}

// isScaling reports whether worker i, whose node is n, is being added or removed.
func (p *pool) isScaling(i int, n *supervisor.Node) bool {
	w := p.workers.all()[i]
	mayChange := w.isNew.Load() || p.exceedsMinimum(min(i+1, int(p.size.Load())))
	return w.surplus.Load() || mayChange && isStartingOrStopping(n)
}

// isStartingOrStopping reports whether a worker is changing its state without having failed. A worker that
// waits for its turn to start is down.
func isStartingOrStopping(n *supervisor.Node) bool {
	switch n.State {
	case treenode.Down, treenode.Starting, treenode.Stopping, treenode.Draining:
		return *n.Restarts == n.LocalRestarts && n.Failures == nil
	}
	return false
}
