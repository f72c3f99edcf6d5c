package fleet

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/control/fleet/calendar"
)

// progress is how far a schedule is.
type progress struct {
	When  string    `json:"when"`          // the times that Done is about
	Done  time.Time `json:"done"`          // all times up to it were fired or skipped
	Last  time.Time `json:"last,omitzero"` // the last one that was fired
	Error string    `json:"error,omitempty"`
	Pause *Pause    `json:"pause,omitempty"`
}

// firing sends the tasks of the schedules, for one epoch.
type firing struct {
	leader *leader
	state  *state
	active map[string]*active // those that a member has
}

// active is a schedule that fires. It sends one task at a time, so that Done is never ahead of
// a task that the broker refuses.
type active struct {
	*schedule
	def     json.RawMessage
	sending bool
	failed  time.Time // monotonic
}

// use has these schedules fire, and no others.
func (f *firing) use(defs Definitions) {
	maps.DeleteFunc(f.state.Progress, func(name string, _ progress) bool { return f.state.Schedules[name].Def == nil })
	before := f.active
	f.active = map[string]*active{}
	for name, def := range defs {
		a := before[name]
		if a == nil {
			a = new(active)
		}
		if bytes.Equal(a.def, def) || f.load(name, a, def) {
			f.active[name] = a
		}
	}
}

func (f *firing) load(name string, a *active, def json.RawMessage) bool {
	s, err := readSchedule(def)
	if err != nil {
		f.fail(name, fmt.Errorf("the leader %s cannot read it: %w", f.leader.opts.Name, err))
		return false
	}
	a.schedule, a.def = s, def
	f.change(name, func(p *progress) {
		if p.Error = ""; p.When != When(s.Schedule) { // it is new or has other times, and has missed none of them
			p.When, p.Done = When(s.Schedule), later(p.Done, f.leader.wall())
		}
	})
	return true
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (f *firing) change(name string, change func(*progress)) {
	p := f.state.Progress[name]
	change(&p)
	f.state.Progress[name], f.leader.dirty = p, true
}

func (f *firing) fail(name string, err error) {
	if f.state.Progress[name].Error != err.Error() {
		f.leader.log.Error("a schedule cannot send its task", "schedule", name, "err", err)
		f.change(name, func(p *progress) { p.Error = err.Error() })
	}
}

// all does what is due.
func (f *firing) all() {
	for name := range f.active {
		f.advance(name)
	}
}

// may reports whether a task may be sent now. Room is left for the messages of the fleet.
func (f *firing) may(a *active) bool {
	l := f.leader
	return a != nil && !a.sending && elapsed(a.failed, beat) && l.firing == f && l.established() && !l.leaving && l.out.pending < maxPending/8
}

func (f *firing) advance(name string) {
	a, now, log := f.active[name], f.leader.wall(), f.leader.log
	if pause := f.state.Progress[name].Pause; pause != nil {
		if !pause.over(now) {
			return
		}
		f.resume(name, pause.Until.Add(-time.Nanosecond))
	}
	for f.may(a) {
		done := f.state.Progress[name].Done
		action, at := a.times.Decide(done, now)
		switch action {
		case calendar.Wait:
			if f.state.Progress[name].Error != "" { // what could not be sent was skipped
				f.change(name, func(p *progress) { p.Error = "" })
			}
			return
		case calendar.Fire:
			f.fire(name, a, at.UTC())
			return
		case calendar.Skip:
			log.Warn("a schedule has missed times", "schedule", name, "first", a.times.Next(done), "until", at)
		case calendar.Rewind:
			log.Warn("the clock is more than an hour behind a schedule, which goes on from now", "schedule", name, "was", done)
		}
		f.change(name, func(p *progress) { p.Done = at.UTC() })
	}
}

// resume ends a pause. The times in it are not made up for.
func (f *firing) resume(name string, end time.Time) {
	f.change(name, func(p *progress) { p.Pause, p.Done = nil, later(p.Done, end) })
}

func (f *firing) fire(name string, a *active, due time.Time) {
	a.sending = true
	f.send(name, a.schedule, a.times.ID(due), due, func(err error) {
		if a.sending = false; err != nil {
			a.failed = time.Now()
			f.fail(name, err)
			return
		}
		f.change(name, func(p *progress) { p.Done, p.Last, p.Error = later(p.Done, due), due, "" })
		f.advance(name)
	})
}

// send has then called when the broker has the task, or will not have it.
func (f *firing) send(key string, s *schedule, id string, due time.Time, then func(error)) {
	l := f.leader
	p, err := s.publication(id, due)
	if err != nil {
		then(err)
		return
	}
	l.out.send(p, func(err error) {
		switch {
		case err == nil:
			l.note(func() { l.counts.Fires[key]++ })
			l.log.Debug("schedule fired", "schedule", key, "task", s.Task, "task_id", id)
		case errors.Is(err, broker.ErrUnroutable):
			err = fmt.Errorf("there is no queue %q: start an instance that consumes it, or correct the schedule", s.Queue)
		}
		then(err)
	})
}
