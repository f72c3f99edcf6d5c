package actors

import (
	"cmp"
	"maps"
	"slices"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/task"
)

// This file chooses between the queues of a worker program that runs in several pools.

// withQueues returns the schedules that the program of p declares, each with a queue. One that names none goes to
// the queue of its task if that queue's pool runs the same program, and otherwise to p.
func withQueues(p *pool, program *declarations, pools []*pool) []task.Schedule {
	list := slices.Clone(program.Schedules)
	for i, s := range list {
		usual := program.QueueOf(s.Task)
		takesIt := func(other *pool) bool { return other.Queue.Name == usual && other.canRunScheduleOf(p, s) }
		if !slices.ContainsFunc(pools, takesIt) {
			usual = p.Queue.Name
		}
		list[i].Queue = cmp.Or(s.Queue, usual)
	}
	return list
}

// canRunScheduleOf reports whether p runs the program in which the workers of another pool have declared s.
func (p *pool) canRunScheduleOf(other *pool, s task.Schedule) bool {
	own := p.processes.program.Load()
	if own == nil { // its workers are still starting
		return p.startsLike(other)
	}
	// The commands of one program differ if they have arguments for each pool, and while a reload changes them.
	declaresIt := slices.ContainsFunc(own.Schedules, func(o task.Schedule) bool { return o.Name == s.Name && o.Task == s.Task })
	return declaresIt || p.startsLike(other) && slices.Contains(own.tasks, s.Task)
}

// startsLike reports whether two pools start their workers with the same command, directory and environment.
func (p *pool) startsLike(other *pool) bool {
	a := p.processes.options.Load()
	b := other.processes.options.Load()
	return a != nil && b != nil && a.Spec.Dir == b.Spec.Dir && slices.Equal(a.Spec.Command, b.Spec.Command) && slices.Equal(a.Spec.Env, b.Spec.Env)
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
				"do", "name one of these queues in the task's definition")
		}
	}
}

// TaskQueues returns the queue of each task that worker processes have announced. It leaves out a task that
// several queues may have, unless the task's code chooses one of them. Only the runtime can call it.
func (s *System) TaskQueues(durable.Access) map[string]string { return taskQueues(s.pools.all()) }

func taskQueues(pools []*pool) map[string]string {
	var starting []string // queues whose workers may have any task
	for _, p := range pools {
		if p.Mode == Process && p.ProcessOf == "" && p.processes.program.Load() == nil {
			starting = append(starting, p.Queue.Name)
		}
	}
	possible := map[string][]string{}
	chosen := map[string][]string{}
	for _, p := range pools {
		program := cmp.Or(p.processes.program.Load(), new(declarations))
		for _, name := range program.tasks {
			possible[name] = append(possible[name], p.Queue.Name)
			if usual := program.QueueOf(name); usual == p.Queue.Name || slices.Contains(starting, usual) {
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
