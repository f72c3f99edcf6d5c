package actors

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// checkRetryPolicy says what is wrong with a policy that a task or a step declares.
func checkRetryPolicy(r *task.RetryPolicy) error {
	switch {
	case r.MaxAttempts < 0 || r.MaxSnoozes < 0:
		return errors.New("max_attempts and max_snoozes must not be negative")
	case min(r.Initial, r.Max) < 0 || max(r.Initial, r.Max) > durable.LongestBackoff:
		return durable.ErrBackoffRange
	case r.Max > 0 && r.Max < r.Initial:
		return fmt.Errorf("max (%v) must not be below initial (%v)", r.Max, r.Initial)
	case r.Factor != 0 && !(r.Factor >= 1):
		return fmt.Errorf("factor is %v, and must be at least 1", r.Factor)
	case r.Jitter != nil && !(*r.Jitter >= 0 && *r.Jitter <= 1):
		return fmt.Errorf("jitter is %v, and must be a fraction from 0 to 1", *r.Jitter)
	}
	for _, pattern := range slices.Concat(r.RetryOn, r.DiscardOn) {
		if _, err := path.Match(pattern, ""); err != nil || pattern == "" {
			return fmt.Errorf("%q is not a pattern for kinds of error: use * for any characters and ? for one", pattern)
		}
	}
	return nil
}

// with returns r with the fields that p sets. p may be nil.
func (r Retry) with(p *task.RetryPolicy) Retry {
	if p == nil {
		return r
	}
	r.MaxAttempts = cmp.Or(p.MaxAttempts, r.MaxAttempts)
	r.MaxSnoozes = cmp.Or(p.MaxSnoozes, r.MaxSnoozes)
	r.Backoff.Initial = cmp.Or(p.Initial, r.Backoff.Initial)
	r.Backoff.Factor = cmp.Or(p.Factor, r.Backoff.Factor)
	if p.Max > 0 {
		r.Backoff.Max = p.Max
	} else if r.Backoff.Max > 0 { // an inherited maximum must not shorten the wait that p asks for
		r.Backoff.Max = max(r.Backoff.Max, p.Initial)
	}
	if p.Jitter != nil {
		r.Backoff.Jitter = *p.Jitter
	}
	if p.RetryOn != nil {
		r.RetryOn = p.RetryOn
	}
	if p.DiscardOn != nil {
		r.DiscardOn = p.DiscardOn
	}
	return r
}

// setFields returns the fields of r that are not zero.
func (r *Retry) setFields() task.RetryPolicy {
	p := task.RetryPolicy{
		MaxAttempts: r.MaxAttempts, MaxSnoozes: r.MaxSnoozes, RetryOn: r.RetryOn, DiscardOn: r.DiscardOn,
		Initial: r.Backoff.Initial, Max: r.Backoff.Max, Factor: r.Backoff.Factor,
	}
	if r.Backoff != (supervisor.Backoff{}) {
		p.Jitter = new(r.Backoff.Jitter)
	}
	return p
}

// ofTasks returns the effective policy of each task that declares one. r is the pool's policy.
func (r *Retry) ofTasks(declared map[string]task.Policy) map[string]*Retry {
	all := map[string]*Retry{}
	for name, p := range declared {
		if p.Retry != nil {
			all[name] = new(r.forTask(name).with(p.Retry).with(new(r.Overrides[name])))
		}
	}
	return all
}

// classesOf returns the names of the classes that a worker process has reported for an error.
func classesOf(err error) []string {
	if e, ok := errors.AsType[*process.TaskError](err); ok && !e.Timeout {
		return strings.Fields(e.Bases)
	}
	return nil
}
