package actors

import (
	"context"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// Task is a task that runs.
type Task struct {
	ID      string // of the message, or "<pool>#<number>" when it has none
	Name    string
	Pool    string
	Worker  string // the id of its node
	Attempt int
	Since   time.Time
	// Abandoned says that it has outlived its timeout and is not waited for. Such
	// a one is shown until another task takes its place.
	Abandoned bool
	// Lost is how many worker processes have died under it before: above 0 it is a
	// suspect. Alone says that its worker therefore runs nothing else.
	Lost  int
	Alone bool
}

// id is the message's, or one by which it can be told from others while it is in
// run.
func (p *pool) id(x *run) string {
	if m := x.task.Load(); x.message.MessageID == "" && m != nil && m.ID != "" {
		return m.ID
	}
	return x.name(p)
}

// named are the attributes that say in the log which task it is about. It may not have
// been decoded.
func (p *pool) named(x *run, attrs ...any) []any {
	id := []any{"task_id", p.id(x)}
	if m := x.task.Load(); m != nil {
		id = []any{"task", m.Name, "task_id", p.id(x)}
	}
	return append(id, attrs...)
}

// running calls visit for each task that runs or waits for its process, with its message.
func (p *pool) running(visit func(*run, *task.Message)) {
	l := p.ledger.Load()
	if l == nil {
		return
	}
	l.see(func(x *run) {
		if m, state := x.task.Load(), x.state.Load(); m != nil && (state == stateRunning || state == stateAbandoned) {
			visit(x, m)
		}
	})
}

// shown is a run whose task runs, for those who ask.
func (x *run) shown(m *task.Message) *Task {
	p := x.generation.pool
	return &Task{
		ID: p.id(x), Name: m.Name, Pool: p.Name, Worker: p.workerID(x.worker),
		Attempt: m.Attempt, Since: x.began.Round(0), Abandoned: x.state.Load() == stateAbandoned,
		Lost: x.deaths, Alone: x.alone,
	}
}

// Tasks are the tasks that run now, by pools. It asks no actor, so that it
// answers while all of them are busy; tasks may begin and end meanwhile.
func (s *System) Tasks() []Task {
	var list []Task
	for _, p := range s.pools.all() {
		p.running(func(x *run, m *task.Message) {
			if !x.waits.Load() {
				list = append(list, *x.shown(m))
			}
		})
	}
	return list
}

// Overdue returns how many tasks of a pool have been running for longer than limit, and the oldest
// of them. Like Tasks, it asks no actor.
func (s *System) Overdue(pool string, limit time.Duration) (count int, oldest Task) {
	p, err := s.pools.find(pool)
	if err != nil {
		return 0, Task{}
	}
	before := time.Now().Add(-limit)
	p.running(func(x *run, m *task.Message) {
		if x.waits.Load() || !x.began.Before(before) {
			return
		}
		if count++; count == 1 || x.began.Before(oldest.Since) {
			oldest = *x.shown(m)
		}
	})
	return count, oldest
}

// Taken is a message that a pool has taken from its queue, and that is not done.
type Taken struct {
	Pool    string
	Message *broker.Delivery
	Running *Task // nil: it waits, for a worker or for its time
	Early   bool  // the message was acked before the task has ended; see task.Settle
}

// Taken are the messages that the pools have now. It asks no actor, as Tasks.
func (s *System) Taken() []Taken {
	var list []Taken
	for _, p := range s.pools.all() {
		l := p.ledger.Load()
		if l == nil {
			continue
		}
		l.see(func(x *run) {
			state, m := x.state.Load(), x.task.Load()
			t := Taken{Pool: p.Name, Message: x.message}
			switch {
			case state == stateRevoked:
				return // another run is in its place
			case m == nil: // it waits, or is put off until its time
			case state == stateRunning || state == stateAbandoned:
				if !x.waits.Load() {
					t.Running, t.Early = x.shown(m), x.context.settled.Load()
				}
			default:
				return
			}
			list = append(list, t)
		})
	}
	return list
}

// Cancel ends the contexts of the running tasks with that id, with the cause
// ErrCancelled, and returns how many there are; if none, the error wraps
// supervisor.ErrNotFound. A task that fails then goes to the dead-letter queue with
// the reason cancelled; one that succeeds nevertheless has succeeded. It does not
// wait for the tasks.
func (s *System) Cancel(_ context.Context, id string) (int, error) {
	n := cancelRunning(s.pools.all(), func(x *run) bool { return !x.waits.Load() && x.generation.pool.id(x) == id })
	if n == 0 {
		return 0, fmt.Errorf("actors: cancel %q: no such task runs: %w", id, supervisor.ErrNotFound)
	}
	return n, nil
}

// cancelRunning cancels the tasks that are meant, of those that run or wait for their process,
// and returns how many.
func cancelRunning(pools []*pool, meant func(*run) bool) int {
	n := 0
	for _, p := range pools {
		p.running(func(x *run, _ *task.Message) {
			if meant(x) && x.state.Load() == stateRunning {
				p.log.Warn("cancelling a task as asked", p.named(x, "worker", p.workerID(x.worker))...)
				x.context.cancel(ErrCancelled)
				n++
			}
		})
	}
	return n
}
