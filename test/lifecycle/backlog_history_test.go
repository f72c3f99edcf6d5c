package lifecycle

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// backlogJob is a job that has been sent. A time is forever until it has happened.
type backlogJob struct {
	number           int
	id, task, key    string
	sent, start, end time.Duration
	stopped          time.Duration // when it expires, or was cancelled or replaced
	isRevoked        bool          // it was cancelled or replaced
	mayStillRun      bool          // it was replaced, but a job that waits for its unique key counts as started
	isReplacement    bool
	wasInterrupted   bool // by a shutdown
	runs             int
	instance         int    // that has run it; a restart gives new numbers
	state            string // of its id, in the end
}

// scope is the same for the jobs that share a limit.
func (j *backlogJob) scope() string {
	if j.task == limited {
		return limited
	}
	return j.key
}

func (j *backlogJob) String() string {
	started := "never started"
	if j.runs > 0 {
		started = fmt.Sprint("started ", j.start.Round(time.Millisecond))
	}
	return fmt.Sprintf("#%d (%s, %s, sent %v, %s, %s)", j.number, j.id, j.key, j.sent.Round(time.Millisecond), started, j.state)
}

// backlogEvent is a step that has been carried out.
type backlogEvent struct {
	backlogStep
	start, end time.Duration
	sentBefore int  // the number of jobs
	paused     bool // afterwards
}

// interrupts reports whether the pools return their waiting jobs.
func (e *backlogEvent) interrupts() bool {
	return e.paused || e.op == restart || e.op == compare || e.op == purge
}

// backlogHistory is what was done and seen during a backlogSequence.
type backlogHistory struct {
	backlogSequence
	events      []*backlogEvent
	jobs        []*backlogJob
	interrupted []*backlogJob       // the keys and times of the runs that a shutdown has ended
	purged      int                 // as the purges have reported
	violations  map[string][]string // by rule
}

func (h *backlogHistory) violate(rule, format string, args ...any) {
	h.violations[rule] = append(h.violations[rule], fmt.Sprintf(format, args...))
}

func (h *backlogHistory) violatedRules() []string { return slices.Sorted(maps.Keys(h.violations)) }

func (h *backlogHistory) mayBePurged(j *backlogJob) bool {
	return slices.ContainsFunc(h.events, func(e *backlogEvent) bool {
		return (e.op == purge || e.op == delayedCancel) && j.number < e.sentBefore
	})
}

// atInstanceSince returns the earliest time from which a job can be said to have waited for the instance that ran it.
// Before an interruption, it may have waited at another one.
func (h *backlogHistory) atInstanceSince(j *backlogJob) time.Duration {
	since := j.sent
	for _, e := range h.events {
		if h.instances > 1 && e.interrupts() && e.start <= j.start {
			since = max(since, e.start)
		}
	}
	return since
}

// availableFor returns the end of the first period of this length, from a time on, without a pause or a restart.
func (h *backlogHistory) availableFor(from, length time.Duration) time.Duration {
	for i, e := range h.events {
		if !e.interrupts() || e.start > from+length {
			continue
		}
		from = max(from, e.end)
		if e.paused {
			from = max(from, h.events[i+1].end)
		}
	}
	return from + length
}

// limits returns the values that the limit has had between two times.
func (h *backlogHistory) limits(from, to time.Duration) []int {
	all := []int{firstLimit}
	for _, e := range h.events {
		switch {
		case e.limit == 0 || e.start > to:
		case e.end < from:
			all = []int{e.limit}
		default:
			all = append(all, e.limit)
		}
	}
	return all
}

// starts counts the jobs that have started after one time, up to another.
func starts(jobs []*backlogJob, from, to time.Duration) (n int) {
	for _, j := range jobs {
		if j.start > from && j.start <= to {
			n++
		}
	}
	return n
}

// meanRunning returns how many of the jobs were running between two times, on average.
func meanRunning(jobs []*backlogJob, from, to time.Duration) float64 {
	var sum time.Duration
	for _, j := range jobs {
		sum += max(0, min(j.end, to)-max(j.start, from))
	}
	return float64(sum) / float64(to-from)
}

func (h *backlogHistory) String() string {
	var text strings.Builder
	for _, rule := range h.violatedRules() {
		all := h.violations[rule]
		fmt.Fprintf(&text, "%s (%d times): %s\n", rule, len(all), all[0])
		if len(all) > 1 {
			fmt.Fprintf(&text, "  the last: %s\n", all[len(all)-1])
		}
	}
	for _, e := range h.events {
		fmt.Fprintf(&text, "%8.3f to %7.3f %s, after %d of %d jobs\n", e.start.Seconds(), e.end.Seconds(), e.op, starts(h.jobs, -1, e.start), e.sentBefore)
	}
	return text.String() + h.backlogSequence.String()
}
