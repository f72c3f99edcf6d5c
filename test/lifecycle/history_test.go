package lifecycle

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// forever is later than everything in a history.
const forever = time.Duration(math.MaxInt64 / 2)

// event is a step that has been carried out.
type event struct {
	step
	start, end    time.Duration
	job           int       // the number of the job that it has sent
	changed       bool      // it has cancelled, deleted or rescheduled something
	state         string    // the status after a cancellation, or after a send that promises a record
	before        string    // the status before such a send
	unlessPending bool      // that was the step's operation, which the driver has changed to share or replace
	found         []message // the dead letters before a replay or a drop
}

// The outcomes of a run.
const (
	succeeded   = "succeeded"
	failed      = "failed"
	suspended   = "suspended"
	interrupted = "interrupted"
)

// run is one call of a task.
type run struct {
	job, attempt int
	start, end   time.Duration
	outcome      string
}

// message is a dead letter or a delayed message.
type message struct {
	id, queue string
	job       int
	reason    string // why it is a dead letter, or will not run when it is due
	due       time.Time
	retry     bool
}

type status struct{ state, result string }

// history is what was done and seen during a sequence.
type history struct {
	margin      time.Duration // things that are closer together may have happened in either order
	startMargin time.Duration // the longest time from an ordinary claim to the start of its task
	events      []*event
	runs        []*run
	fillers     []*run
	dead        []message // in the end
	final       map[string]status
	violations  []string
}

func (h *history) violate(rule, format string, args ...any) {
	h.violations = append(h.violations, rule+": "+fmt.Sprintf(format, args...))
}

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return !keep(v) })
}

func last[T any](all []*T) *T {
	if len(all) == 0 {
		return nil
	}
	return all[len(all)-1]
}

// on returns the events with these operations that apply to an id.
func (h *history) on(id string, ops ...string) []*event {
	return filter(h.events, func(e *event) bool {
		applies := e.id == id || e.id == ""
		sentNothing := e.op == sendAgain && e.job == 0
		return applies && !sentNothing && slices.Contains(ops, e.op)
	})
}

// after is like on, for the events that follow e.
func (h *history) after(e *event, ops ...string) []*event {
	return filter(h.on(e.id, ops...), func(other *event) bool { return h.precedes(e, other) })
}

func (h *history) precedes(a, b *event) bool {
	return slices.Index(h.events, a) < slices.Index(h.events, b)
}

// during reports whether one of the events may have happened between two times.
func (h *history) during(events []*event, from, to time.Duration) bool {
	return slices.ContainsFunc(events, func(e *event) bool { return e.end+h.margin >= from && e.start <= to })
}

// effective leaves out the events that have found nothing to change.
func effective(events []*event) []*event {
	return filter(events, func(e *event) bool { return e.changed })
}

// ids returns the ids with which a job was sent.
func (h *history) ids() []string {
	return filter([]string{"a", "b", "c"}, func(id string) bool { return len(h.on(id, send, replace)) > 0 })
}

// sender returns the event that first sent the job of a run.
func (h *history) sender(r *run) *event { return h.events[r.job-1] }

func (h *history) runsOf(job *event) []*run {
	return filter(h.runs, func(r *run) bool { return r.job == job.job })
}

func (h *history) repeatsOf(job *event) []*event {
	return filter(h.on(job.id, sendAgain), func(e *event) bool { return e.job == job.job })
}

// unavailable reports whether the pools may have been paused, stopped or busy with fillers between two times.
func (h *history) unavailable(from, to time.Duration) bool {
	if slices.ContainsFunc(h.fillers, func(r *run) bool { return r.start <= to && r.end+h.margin >= from }) {
		return true
	}
	for _, e := range h.on("", pause) {
		if e.start <= to && h.after(e, resume, restart)[0].end+h.margin >= from {
			return true
		}
	}
	return h.during(h.on("", restart, purge), from, to) // a purge pauses the pool
}

func (h *history) String() string {
	type line struct {
		at   time.Duration
		text string
	}
	var lines []line
	for _, e := range h.events {
		lines = append(lines, line{e.start, fmt.Sprintf("%v until %v: job %d, changed %v %s", e.step, e.end, e.job, e.changed, e.state)})
	}
	for _, r := range h.runs {
		lines = append(lines, line{r.start, fmt.Sprintf("    job %d, attempt %d: %s at %v", r.job, r.attempt, r.outcome, r.end)})
	}
	slices.SortStableFunc(lines, func(a, b line) int { return cmp.Compare(a.at, b.at) })
	var text strings.Builder
	for _, l := range lines {
		fmt.Fprintf(&text, "%8.3f %s\n", l.at.Seconds(), l.text)
	}
	for _, m := range h.dead {
		fmt.Fprintf(&text, "dead letter: job %d, %s\n", m.job, m.reason)
	}
	return fmt.Sprintf("%s\n%sstatus: %v", strings.Join(h.violations, "\n"), &text, h.final)
}
