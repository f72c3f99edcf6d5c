package actors

import (
	"cmp"
	"maps"
	"slices"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/task"
)

// This file chooses between the queues of a worker program that runs in several pools.

// withQueues returns the schedules that the program of p declares, each with a queue.
func withQueues(p *pool, program *declarations, pools []*pool) []task.Schedule {
	list := slices.Clone(program.Schedules)
	for i, s := range list {
		list[i].Queue, _ = queueOfSchedule(s, p, program, pools)
	}
	return list
}

// queueOfSchedule returns the queue of a schedule that the program of p declares. One that names none goes to the
// queue of its task if the workers of that queue declare it too, and otherwise to p. The result is not certain while
// those workers are starting.
func queueOfSchedule(s task.Schedule, p *pool, program *declarations, pools []*pool) (queue string, certain bool) {
	usual := program.QueueOf(s.Task)
	if s.Queue != "" || usual == p.Queue.Name {
		return cmp.Or(s.Queue, usual), true
	}
	isSame := func(other task.Schedule) bool { return other.Name == s.Name && other.Task == s.Task }
	starting := false
	for _, other := range pools {
		switch theirs := other.processes.program.Load(); {
		case other.Queue.Name != usual || other.removing.Load():
		case theirs == nil:
			starting = starting || other.expectsProgram() && other.hasCommandOf(p)
		case slices.ContainsFunc(theirs.Schedules, isSame):
			return usual, true
		}
	}
	if starting {
		return usual, false
	}
	return p.Queue.Name, true
}

// expectsProgram reports whether the pool has worker processes that announce their program.
func (p *pool) expectsProgram() bool { return p.Mode == Process && p.ProcessOf == "" }

// hasCommandOf reports whether two pools start their workers with the same command in the same directory.
func (p *pool) hasCommandOf(other *pool) bool {
	a := p.processes.options.Load()
	b := other.processes.options.Load()
	return a != nil && b != nil && a.Spec.Dir == b.Spec.Dir && slices.Equal(a.Spec.Command, b.Spec.Command)
}

// queuesOfProgram returns the queues that the tasks of a program name, and those of the pools that run it.
func queuesOfProgram(program *declarations, pools []*pool) []string {
	all := slices.Collect(maps.Values(program.Queues))
	for _, other := range pools {
		theirs := other.processes.program.Load()
		if theirs != nil && slices.Equal(theirs.tasks, program.tasks) {
			all = append(all, other.Queue.Name)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// warnOfUniqueTasks logs, once for each, the unique tasks whose jobs can be in several queues.
func (f *Fleet) warnOfUniqueTasks(p *pool, program *declarations) {
	if program.Queues == nil { // the SDK does not say which tasks name a queue
		return
	}
	for _, name := range program.tasks {
		if p.uniqueOf(name) == "" || program.Queues[name] != "" {
			continue
		}
		queues := queuesOfProgram(program, f.system.pools.all())
		if len(queues) <= 1 {
			return
		}
		if _, logged := f.warnedUnique.LoadOrStore(name, true); !logged {
			f.system.log.Warn("a unique task names no queue, so two of its jobs with the same key can run at the same time", "task", name, "queues", queues,
				"cause", "a unique key applies to one queue, and a child job without a queue stays in its parent's queue",
				"do", "name the queue of one of the pools in the task's definition")
		}
	}
}

// TaskQueues returns the queue of each task that worker processes have announced. It leaves out a task that
// several queues may have, unless the task's code chooses a queue. Only the runtime can call it.
func (s *System) TaskQueues(durable.Access) map[string]string { return taskQueues(s.pools.all()) }

func taskQueues(pools []*pool) map[string]string {
	var starting []string // queues whose workers may have any task
	for _, p := range pools {
		if p.expectsProgram() && p.processes.program.Load() == nil {
			starting = append(starting, p.Queue.Name)
		}
	}
	possible := map[string][]string{}
	chosen := map[string][]string{}
	for _, p := range pools {
		program := cmp.Or(p.processes.program.Load(), new(declarations))
		for _, name := range program.tasks {
			possible[name] = append(possible[name], p.Queue.Name)
			if usual := program.QueueOf(name); program.Queues[name] != "" || usual == p.Queue.Name || slices.Contains(starting, usual) {
				chosen[name] = append(chosen[name], usual)
			}
		}
	}
	all := map[string]string{}
	for name := range possible {
		queues := chosen[name]
		if queues == nil {
			queues = slices.Concat(possible[name], starting)
		}
		if len(slices.Compact(queues)) == 1 {
			all[name] = queues[0]
		}
	}
	return all
}
