package actors

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/restart"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// Retry is the policy for failed attempts. The pool republishes the message with the next attempt
// number, and acks the delivery once the broker has confirmed the retry. Delay says where the retry
// waits.
//
// An error from task.Discard is never retried. An error from task.Retry is always retried, and does
// not use up an attempt. The policy decides about all other errors.
type Retry struct {
	// MaxAttempts is how often a task is tried before it goes to the dead-letter
	// queue; 5 by default.
	MaxAttempts int
	// Backoff between attempts; by default 1 s doubling to 30 s with jitter 0.5.
	Backoff supervisor.Backoff

	// RetryOn, if not empty, lists the only kinds of error that are retried. DiscardOn lists kinds
	// that are never retried, and takes precedence. Entries are path.Match patterns for
	// task.ErrorKind. A failure that is not retried goes to the dead-letter queue immediately.
	// RetryOn does not apply to a crash of the worker process, which is not an attempt. With
	// worker_lost in DiscardOn, the first crash dead-letters the job.
	RetryOn, DiscardOn []string

	// MaxSnoozes is how often task.Retry may defer a message; 100 by default.
	MaxSnoozes int

	// Delay says where a retry waits. A delay of up to Hold (2 s by default) is spent in this
	// process, where the delivery stays unsettled and counts towards the watermark. At most a tenth
	// of the high watermark is used for that.
	Delay Delay
	Hold  time.Duration

	// Tasks holds policies for individual tasks, by name. Their zero fields are taken from the pool's
	// policy, and their own Tasks field is ignored.
	Tasks map[string]Retry
}

// Delay says where a retry waits.
type Delay uint8

const (
	// DelayAuto uses the broker's delay queues for delays above Retry.Hold. If those queues are
	// missing and cannot be declared, the retry waits in this process, for at most Backoff.Max.
	DelayAuto Delay = iota
	// DelayDurable uses the broker's delay queues for delays above Retry.Hold. If they are
	// unavailable, the delivery stays unsettled until they work.
	DelayDurable
	// DelayMemory waits in this process, for at most Backoff.Max.
	DelayMemory
)

// The defaults of Retry.
const (
	defaultMaxAttempts = 5
	defaultMaxSnoozes  = 100
	defaultHold        = 2 * time.Second
)

// withDefaults applies the defaults to the policy and to the policies in Tasks.
func (r Retry) withDefaults() Retry {
	usual := supervisor.Backoff{Initial: time.Second, Factor: 2, Max: 30 * time.Second, Jitter: 0.5}
	r = r.over(Retry{MaxAttempts: defaultMaxAttempts, Backoff: usual, MaxSnoozes: defaultMaxSnoozes, Hold: defaultHold})
	pool := r
	r.Tasks = maps.Clone(r.Tasks)
	for name, t := range r.Tasks {
		t = t.over(pool)
		t.Tasks = nil
		r.Tasks[name] = t
	}
	return r
}

// over returns r with its zero fields taken from other.
func (r Retry) over(other Retry) Retry {
	r.MaxAttempts = cmp.Or(r.MaxAttempts, other.MaxAttempts)
	r.Backoff = cmp.Or(r.Backoff, other.Backoff)
	r.MaxSnoozes = cmp.Or(r.MaxSnoozes, other.MaxSnoozes)
	r.Delay = cmp.Or(r.Delay, other.Delay)
	r.Hold = cmp.Or(r.Hold, other.Hold)
	if r.RetryOn == nil {
		r.RetryOn = other.RetryOn
	}
	if r.DiscardOn == nil {
		r.DiscardOn = other.DiscardOn
	}
	return r
}

// forTask is the policy of the task with that name.
func (r *Retry) forTask(name string) *Retry {
	if t, ok := r.Tasks[name]; ok {
		return &t
	}
	return r
}

// retries reports whether an error of that kind is tried again.
func (r *Retry) retries(kind string) bool {
	return !matches(r.DiscardOn, kind) && (len(r.RetryOn) == 0 || matches(r.RetryOn, kind))
}

// matches reports whether kind matches one of the patterns. Unlike in path.Match, * also matches a
// slash.
func matches(patterns []string, kind string) bool {
	if len(patterns) == 0 {
		return false
	}
	flat := strings.NewReplacer("/", "\x00")
	kind = flat.Replace(kind)
	return slices.ContainsFunc(patterns, func(p string) bool {
		ok, _ := path.Match(flat.Replace(p), kind) // problems has validated the pattern
		return ok
	})
}

// problems returns the validation errors of a policy. Defaults must have been applied.
func (r *Retry) problems() []error {
	var errs []error
	for _, p := range slices.Concat(r.RetryOn, r.DiscardOn) {
		if _, err := path.Match(p, ""); err != nil {
			errs = append(errs, fmt.Errorf("Retry: the pattern %q: %w", p, err))
		}
	}
	if r.MaxAttempts < 1 {
		errs = append(errs, fmt.Errorf("Retry.MaxAttempts is %d, it must be at least 1", r.MaxAttempts))
	}
	if r.MaxSnoozes < 1 || r.Hold < 0 || r.Delay > DelayMemory {
		errs = append(errs, fmt.Errorf("Retry.MaxSnoozes (%d) must be at least 1, Hold (%v) must not be negative, Delay (%d) must be known", r.MaxSnoozes, r.Hold, r.Delay))
	}
	for name, t := range r.Tasks {
		for _, err := range t.problems() {
			errs = append(errs, fmt.Errorf("task %q: %w", name, err))
		}
	}
	return errs
}

// history is what a delivery's headers say about earlier runs.
type history struct {
	attempt int // number of this attempt, from 1
	snoozes int // runs that ended by task.Retry
	deaths  int // worker processes that have died while running the task
}

// snooze defers a task. That does not use up an attempt, and has its own limit, MaxSnoozes.
func (v verdict) snooze(p *Retry, before history, after time.Duration, random float64) verdict {
	if v.snoozes = before.snoozes + 1; v.snoozes > p.MaxSnoozes {
		v.snoozes = before.snoozes
		v.action, v.reason = deadLetterIt, reasonMaxSnoozes
		return v
	}
	v.action, v.uncounted, v.after = retryIt, true, after
	if after <= 0 {
		v.after = restart.Backoff(p.Backoff).Delay(v.snoozes, random)
	}
	return v
}

// kindOf is the kind of a task's error.
func kindOf(err error) string {
	kind := task.ErrorKind(err)
	if kind == "error" && errors.Is(err, ErrTimeout) {
		return task.KindTimeout
	}
	return kind
}

// policyOf returns the retry policy for a run that has a verdict. The verdict may be a stored one
// from an earlier delivery, in which case x has not been decoded.
func (p *pool) policyOf(x *run) *Retry {
	if x.verdict.task != "" {
		return p.Retry.forTask(x.verdict.task)
	}
	return p.policyFor(x)
}

// policyFor returns the retry policy of the run's task, or the pool's if the task has none.
func (p *pool) policyFor(x *run) *Retry {
	if m := x.task.Load(); m != nil && len(p.Retry.Tasks) > 0 {
		return p.Retry.forTask(m.Name)
	}
	return &p.Retry
}
