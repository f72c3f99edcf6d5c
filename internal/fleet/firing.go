package fleet

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/fleet/calendar"
)

// progress records which runs of a schedule have been handled.
type progress struct {
	When  string    `json:"when"`          // the cron expression or interval that Done refers to
	Done  time.Time `json:"done"`          // all runs up to this time were fired or skipped
	Last  time.Time `json:"last,omitzero"` // due time of the last run that was fired
	Error string    `json:"error,omitempty"`
	Pause *Pause    `json:"pause,omitempty"`

	Triggered   time.Time `json:"triggered,omitzero"`     // when an operator last sent its job
	Missed      time.Time `json:"missed,omitzero"`        // the first run that was dropped since the last one was sent
	UnknownTask string    `json:"unknown_task,omitempty"` // a sentence about the pool that lacks the task
	Owner       owner     `json:"owner,omitzero"`
	Awaited     bool      `json:"awaited,omitempty"` // no member offers it yet, but one has it in ScheduleNotes.Awaited
}

// firing sends the tasks of the schedules, for one epoch.
type firing struct {
	leader *leader
	state  *state
	active map[string]*active // the schedules that at least one member defines
	hosts  []host             // the members, newest first
}

// active is a schedule that fires. It sends one task at a time, so that Done is never ahead of
// a task that the broker refuses.
type active struct {
	*schedule
	def     json.RawMessage
	sending bool
	failed  time.Time // when sending last failed, by the monotonic clock
	waiting wait
}

// wait caches the decision that no run is due. It is valid between from and until, as long as
// progress.Done equals done.
type wait struct{ done, from, until time.Time }

// decide calls Calendar.Decide and caches a decision to wait, because the leader checks every
// schedule every second.
func (a *active) decide(done, now time.Time) (calendar.Action, time.Time) {
	if w := a.waiting; done.Equal(w.done) && !now.Before(w.from) && now.Before(w.until) {
		return calendar.Wait, w.until
	}
	action, at := a.times.Decide(done, now)
	if action == calendar.Wait {
		a.waiting = wait{done, now, at}
	}
	return action, at
}

// use makes defs the set of schedules that fire.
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
	f.hosts = f.currentHosts()
	for name := range f.state.Progress {
		f.readNotes(name)
	}
	f.noteRemoved()
}

func (f *firing) load(name string, a *active, def json.RawMessage) bool {
	s, err := readSchedule(def)
	if err != nil {
		f.fail(name, fmt.Errorf("the leader %s cannot read it: %w", f.leader.opts.Name, err))
		return false
	}
	a.schedule = s
	a.def = def
	a.waiting = wait{}
	f.change(name, func(p *progress) {
		// A schedule that is new, re-enabled or has changed its times starts from now, with no missed
		// runs.
		p.Error = ""
		if p.When != s.when() {
			p.When = s.when()
			p.Done = later(p.Done, f.leader.wall())
			p.Missed = time.Time{}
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
	f.state.Progress[name] = p
	f.leader.dirty = true
}

func (f *firing) fail(name string, err error) {
	if f.state.Progress[name].Error != err.Error() {
		f.leader.log.Error("a schedule cannot send its job", "schedule", name, "err", err)
		f.change(name, func(p *progress) { p.Error = err.Error() })
	}
}

// all fires every schedule that is due.
func (f *firing) all() {
	for name := range f.active {
		f.advance(name)
	}
	f.noteRemoved()
}

// may reports whether the schedule's task may be sent now. It leaves most of the sender's capacity
// for the fleet's own messages.
func (f *firing) may(a *active) bool {
	l := f.leader
	return a != nil && !a.Disabled && !a.sending && elapsed(a.failed, beat) && l.firing == f && l.established() && !l.leaving && l.out.pending < maxPending/8
}

func (f *firing) advance(name string) {
	a := f.active[name]
	now := f.leader.wall()
	if pause := f.state.Progress[name].Pause; pause != nil {
		if !pause.over(now) {
			return
		}
		f.resume(name, pause.Until.Add(-time.Nanosecond))
	}
	if !f.may(a) {
		return
	}
	if due, fire := f.skipPast(name, a, now); fire {
		f.fire(name, a, due.UTC())
	} else if f.state.Progress[name].Error != "" { // the run that could not be sent was dropped
		f.change(name, func(p *progress) { p.Error = "" })
	}
}

// skipPast drops the runs that are too late. It returns the next run, and whether to send it now.
func (f *firing) skipPast(name string, a *active, now time.Time) (due time.Time, fire bool) {
	var first, until time.Time // the range of the dropped runs
	action, at := a.decide(f.state.Progress[name].Done, now)
	for ; action == calendar.Skip || action == calendar.Rewind; action, at = a.times.Decide(at, now) {
		done := f.state.Progress[name].Done
		if action == calendar.Skip {
			first = cmp.Or(first, a.times.Next(done))
			until = at
		} else {
			f.leader.log.Warn("the clock is more than an hour behind a schedule, which goes on from now", "schedule", name, "was", done)
		}
		f.change(name, func(p *progress) { p.Done = at.UTC() })
	}
	if !first.IsZero() {
		f.leader.log.Warn("a schedule has missed times", "schedule", name, "first", first, "until", until)
		if at.After(now) { // otherwise a later run is about to make up for them
			f.change(name, func(p *progress) { p.Missed = cmp.Or(p.Missed, first.UTC()) })
		}
	}
	return at, action == calendar.Fire
}

// resume ends a pause. Runs that were due during the pause are skipped.
func (f *firing) resume(name string, end time.Time) {
	f.change(name, func(p *progress) {
		p.Pause = nil
		p.Done = later(p.Done, end)
	})
}

func (f *firing) fire(name string, a *active, due time.Time) {
	a.sending = true
	f.send(name, a.schedule, a.taskID(due), due, a.times.SentAt(due), func(err error) {
		a.sending = false
		if err != nil {
			a.failed = time.Now()
			f.fail(name, err)
			return
		}
		f.change(name, func(p *progress) {
			p.Done = later(p.Done, due)
			p.Last = due
			p.Error = ""
			p.Missed = time.Time{}
		})
		f.advance(name)
	})
}

// send publishes the task of a schedule, and calls then when the broker has confirmed it or the
// publish has failed.
func (f *firing) send(key string, s *schedule, id string, due, sent time.Time, then func(error)) {
	l := f.leader
	p, err := s.publication(id, due, sent)
	if err != nil {
		then(err)
		return
	}
	l.out.send(p, func(err error) {
		if err == nil {
			l.locked(func() { l.counts.Fires[key]++ })
			l.log.Debug("schedule fired", "schedule", key, "task", s.Task, "task_id", id)
		}
		then(SendError(s.Queue, err))
	})
}

// SendError explains the result of publishing a schedule's job.
func SendError(queue string, err error) error {
	if errors.Is(err, broker.ErrUnroutable) {
		return fmt.Errorf("there is no queue %q: start an instance that consumes it, or correct the schedule", queue)
	}
	return err
}

// triggeredID keeps the id of a triggered job apart from that of a regular run in the same second.
func triggeredID(id string) string { return id + "/" + newID()[:8] }

// trigger sends the task of a schedule now, in addition to its regular runs.
func (f *firing) trigger(name string, answer func(result any, err error)) {
	a := f.active[name]
	if a == nil && f.state.Progress[name].Awaited {
		answer(nil, fmt.Errorf("the schedule %q waits for the first worker of its queue: try again when that has started", name))
		return
	}
	if a == nil {
		answer(nil, missingError{"schedule", name})
		return
	}
	now := f.leader.wall()
	id := TaskID(triggeredID(a.times.ID(now)), a.codec)
	f.send(name, a.schedule, id, now, now, func(err error) {
		if _, exists := f.state.Progress[name]; err == nil && exists {
			f.change(name, func(p *progress) {
				p.Triggered = now
				p.Missed = time.Time{}
			})
		}
		answer(id, err)
	})
}
