package actors

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// This file chooses between the queues of a worker program that runs in several pools.

// scheduleWait limits how long a schedule waits for the first worker of its queue. It is below calendar.Grace, so
// the wait drops no run.
const scheduleWait = 30 * time.Second

// scheduleSource is what the choice of a schedule's queue needs to know about a pool.
type scheduleSource struct {
	pool     *pool
	declared *scheduleSet // nil until a worker has started
	starting bool         // its first worker is expected within scheduleWait
	removing bool
}

func (p *pool) scheduleSource() scheduleSource {
	declared := p.processes.schedules.Load()
	starting := declared == nil && p.expectsProgram() && time.Since(p.processes.since) < scheduleWait
	return scheduleSource{p, declared, starting, p.removing.Load()}
}

// queueOf returns the queue of a schedule that the pool's workers declare. One that names none goes to the queue of
// its task if the same program declares it there too, and otherwise stays in the pool. The result is "" while the
// workers of that queue are starting.
func (own scheduleSource) queueOf(s task.Schedule, all []scheduleSource) string {
	usual := own.declared.program.QueueOf(s.Task)
	queue := own.pool.Queue.Name
	if s.Queue != "" || usual == queue {
		return cmp.Or(s.Queue, queue)
	}
	for _, other := range all {
		switch {
		case other.pool.Queue.Name != usual || other.removing:
		case other.starting && other.pool.hasCommandOf(own.pool):
			queue = ""
		case other.declared != nil && own.shares(s, other):
			return usual
		}
	}
	return queue
}

// awaitsProgram reports whether a worker that has not started yet may declare a schedule for the queue. For a queue
// without a pool, that is any worker, so the wait is limited.
func awaitsProgram(queue string, all []scheduleSource) bool {
	own := slices.DeleteFunc(slices.Clone(all), func(s scheduleSource) bool { return s.pool.Queue.Name != queue })
	if len(own) == 0 {
		return slices.ContainsFunc(all, func(s scheduleSource) bool { return s.starting })
	}
	return !slices.ContainsFunc(own, func(s scheduleSource) bool {
		isApp := s.pool.Codec == codec.Celery{App: true} || s.pool.Codec == codec.Dramatiq{App: true}
		return s.declared != nil || !s.pool.expectsProgram() || isApp
	})
}

// shares reports whether another pool runs the same program, and declares s too. The commands of one program may have
// different arguments, and its tasks differ during a deployment.
func (own scheduleSource) shares(s task.Schedule, other scheduleSource) bool {
	theirs := other.declared.program
	sameProgram := other.pool.hasCommandOf(own.pool) || slices.Equal(theirs.tasks, own.declared.program.tasks)
	return sameProgram && slices.ContainsFunc(theirs.Schedules, func(o task.Schedule) bool { return o.Name == s.Name && o.Task == s.Task })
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

// OnProgramSettings makes the System call f with what each worker process reports about its code. f must not block.
// It must be called before Run.
//
// It is for internal use, and may change in any release.
func (s *System) OnProgramSettings(f func(pool string, queue *broker.Queue, settings mwp.Settings)) {
	s.onProgramSettings = f
}

// maxBody returns the limit on bodies and results that is in force.
func (p *pool) maxBody() int {
	if program := p.processes.program.Load(); program != nil {
		return max(p.MaxBody, min(program.Settings.MaxBody, p.MaxBodyOfProgram))
	}
	return p.MaxBody
}

// MaxBodies returns the limit on bodies that is in force in each pool.
//
// It is for internal use, and may change in any release.
func (s *System) MaxBodies() map[string]int {
	all := map[string]int{}
	for _, p := range s.pools.all() {
		all[p.Name] = p.maxBody()
	}
	return all
}

// TaskQueues returns the queue of each task that worker processes have announced. It leaves out a task that
// several queues may have, unless the task's code chooses a queue.
//
// It is for internal use, and may change in any release.
func (s *System) TaskQueues() map[string]string { return taskQueues(s.pools.all()) }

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
