package actors

import (
	"cmp"
	"fmt"

	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
)

// This file reports the replacements of worker processes that fail.

// ownSlots returns the process slots of the pool's workers, without shared ones.
func (p *pool) ownSlots() (slots []*process.Slot) {
	if p.Mode != Process {
		return nil
	}
	for _, w := range p.workers.all() {
		if w.slot != nil {
			slots = append(slots, w.slot)
		}
	}
	return slots
}

func takesJobs(s *process.Slot) bool { return s.Capacity().Running > 0 }

// stopsFirst reports whether the pool's processes exit before their replacements start.
func (p *pool) stopsFirst() bool {
	o := p.processes.options.Load()
	return o != nil && o.StopFirst
}

// workersLeft says how many of the pool's workers take jobs.
func (p *pool) workersLeft() string {
	left := 0
	for _, w := range p.workers.all() {
		if w.usesProcess() && w.capacity().Running > 0 {
			left++
		}
	}
	return fmt.Sprintf("pool %s has %d of %d workers left", p.Name, left, p.size.Load())
}

// startError returns an error if failed starts have left the pool without a process. Its slots keep trying, so
// its supervisor does not give up.
func (p *pool) startError() error {
	var starts []slotStart
	for _, s := range p.ownSlots() {
		starts = append(starts, slotStart{takesJobs: takesJobs(s), err: s.StartError()})
	}
	return errorIfAllFailed(starts)
}

// startErrorOf returns why the worker id has no process, or nil. A worker that retries a failed start by itself
// counts as up for its supervisor.
func (s *System) startErrorOf(id string) error {
	for _, p := range s.pools.all() {
		for i, w := range p.workers.all() {
			if w.slot == nil || p.workerID(i) != id {
				continue
			}
			if err := w.slot.StartError(); err != nil {
				return fmt.Errorf("actors: worker %s did not start: %w", id, err)
			}
		}
	}
	return nil
}

// slotStart says how the start of a slot's process has gone. Neither field is set while a process loads or restarts.
type slotStart struct {
	takesJobs bool
	err       error
}

func errorIfAllFailed(starts []slotStart) (first error) {
	for _, s := range starts {
		if s.takesJobs || s.err == nil {
			return nil
		}
		first = cmp.Or(first, s.err)
	}
	return first
}

// inspectStarts adds the warnings about shared processes that do not start.
func (g *sharedProcesses) inspectStarts(n *supervisor.Node) {
	g.added.inspect(g.id, n)
	var slots []*process.Slot
	for _, s := range g.all() {
		slots = append(slots, s.Slot)
	}
	inspectReplacements(g.id, slots, n)
	n.Warnings = mergeWarnings(n.Warnings)
}

// inspectReplacements adds the warning program_not_starting to n if one of the slots cannot replace its process.
func inspectReplacements(name string, slots []*process.Slot, n *supervisor.Node) {
	for _, s := range slots {
		if err := s.StartError(); err != nil {
			n.Warnings = append(n.Warnings, replacementWarning(name, err, takesJobs(s)))
			return
		}
	}
}

func replacementWarning(name string, err error, oldOneRuns bool) supervisor.Warning {
	effect := "a worker of %s has no process, and takes no jobs"
	cure := "Correct the program or what it needs to start, or point its link back to the previous release."
	if oldOneRuns {
		effect = "%s cannot replace a process that has reached a limit or in which a task keeps failing. That process keeps working"
		cure += " If the program cannot run twice, as when it fills a GPU, set reload: {surge: 0} in the pool."
	} else {
		cure += " If only some of the workers fit in memory, lower their number."
	}
	return supervisor.Warning{
		Kind: warning.ProgramNotStarting, Name: name,
		Cause:  fmt.Sprintf("The worker program no longer starts, so "+effect+". The error was: %s.", name, errorText(err)),
		Remedy: cure + " The start is tried again at least every 30 s. `magne-actors logs` shows the program's output.",
	}
}
