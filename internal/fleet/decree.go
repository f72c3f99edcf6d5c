package fleet

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/supervisor"
)

// maxMarks bounds the cancelled tasks in the state, which each member gets every 5 s.
const maxMarks = 1000

// missingError says that the fleet has no such thing.
type missingError struct{ kind, name string }

func (e missingError) Error() string { return fmt.Sprintf("no instance has a %s %q", e.kind, e.name) }
func (missingError) Unwrap() error   { return supervisor.ErrNotFound }

// decree carries out a command for the leader.
func (l *leader) decree(c Command, by string, answer func(result any, err error)) {
	switch c.Op {
	case OpStatus:
		answer(l.state.status(l.wall()), nil)
	case OpTrigger:
		l.firing.trigger(c.On, answer)
	default:
		result, err := l.amend(c, Pause{By: by, Reason: c.Reason, Since: l.wall(), Until: c.Until.UTC()})
		if err != nil {
			answer(nil, err)
			return
		}
		l.dirty, l.waiting = true, append(l.waiting, func() { answer(result, nil) })
	}
}

// amend changes the state.
func (l *leader) amend(c Command, p Pause) (result any, err error) {
	if p.over(p.Since) || p.Until.Year() > 9999 {
		return nil, fmt.Errorf("it cannot last until %s: by the clock of the leader it is %s", p.Until.Format(time.RFC3339), p.Since.Format(time.RFC3339))
	}
	switch c.Op {
	case OpKeep:
		queues := l.queuesOf(c.On)
		if len(queues) == 0 {
			return nil, missingError{"pool", c.On}
		}
		for _, q := range queues {
			l.state.Pauses[q] = p
		}
		return p, nil
	case OpRelease:
		queues, before := l.queuesOf(c.On), len(l.state.Pauses)
		if len(queues) == 0 { // its instances are down, and only its queue is known
			queues = []string{c.On}
		}
		maps.DeleteFunc(l.state.Pauses, func(q string, _ Pause) bool { return slices.Contains(queues, q) })
		return len(l.state.Pauses) < before, nil
	case OpMark:
		l.mark(c.On, Mark{At: p.Since, Until: p.Until})
		return p, nil
	case OpResetThrottle:
		return l.resetThrottle(c.On)
	case OpPauseSchedule, OpResumeSchedule:
		err = l.amendSchedule(c, p)
		return l.state.scheduleStatus(c.On, p.Since), err
	}
	return nil, c.Unknown()
}

func (l *leader) amendSchedule(c Command, pause Pause) error {
	switch p, known := l.state.Progress[c.On]; {
	case !known:
		return missingError{"schedule", c.On}
	case c.Op == OpPauseSchedule:
		l.firing.change(c.On, func(p *progress) { p.Pause = &pause })
	case p.Pause != nil:
		l.firing.resume(c.On, l.wall())
	}
	return nil
}

// queuesOf is what the pools of that name consume.
func (l *leader) queuesOf(pool string) (queues []string) {
	for _, r := range l.roll.present() {
		if q, has := r.Queues[pool]; has {
			queues = append(queues, q)
		}
	}
	return queues
}

func (l *leader) mark(id string, m Mark) {
	marks := l.state.Cancelled
	if _, again := marks[id]; !again && len(marks) >= maxMarks {
		oldest := slices.MinFunc(slices.Sorted(maps.Keys(marks)), func(a, b string) int { return marks[a].At.Compare(marks[b].At) })
		l.log.Warn("too many tasks are cancelled: the oldest of them runs if it still comes", "task_id", oldest, "most", maxMarks)
		delete(marks, oldest)
	}
	marks[id] = m
}
