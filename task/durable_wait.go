package task

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/taskcontext"
)

// This file lets a goroutine of a durable task wait inside the run, while others run steps or a retry is near.

// recheckEvery is how often such a goroutine asks whether its wait is over. The others have as long to begin their
// next step, because Go cannot tell whether they have one.
const recheckEvery = 50 * time.Millisecond

// await repeats a request until its wait is over or the job is suspended.
func (d *durableRun) await(ctx context.Context, r taskcontext.StepRequest) (json.RawMessage, error) {
	if err := d.saveCancelled(); err != nil {
		return nil, d.note(err)
	}
	ctx = d.unobserved(ctx)
	wasActive := ctx.Err() == nil
	for first := true; ; first = false {
		value, err := d.runner.RunStep(r)
		if !errors.Is(err, ErrSuspended) || d.Order == nil {
			return value, d.note(err)
		}
		if err := d.pause(first && !isHandlerGoroutine()); err != nil {
			return nil, err
		}
		// A cause such as an error outside steps may be gone in the next run, so the wait then continues.
		cancelled := wasActive && d.isCancelled(ctx) && context.Cause(ctx) == ctx.Err() //nolint:errorlint // a wrapped error is another cause
		switch {
		case r.Op == taskcontext.StepGather: // its members must not run after the task has handled a failure
		case r.Op == taskcontext.StepBegin && !wasActive: // its function does not need the context
			return nil, d.note(ErrSuspended)
		case cancelled, d.hasFailedSibling(ctx):
			return nil, d.cancel(ctx, r, false)
		case r.Op == taskcontext.StepBegin && ctx.Err() != nil: // the next run has a new context for the retry
			return nil, d.note(ErrSuspended)
		}
	}
}

// pause returns nil when it is time to ask again. expectsOthers says that other goroutines may be about to start.
func (d *durableRun) pause(expectsOthers bool) error {
	d.mu.Lock()
	d.paused++
	if expectsOthers {
		d.released = time.Now()
	}
	d.mu.Unlock()
	pause := recheckEvery
	var err error
	if d.isIdle() {
		pause, err = d.untilRetry()
	}
	if errors.Is(err, ErrSuspended) && !d.isIdle() { // another goroutine has just begun its retry
		err = nil
	}
	if d.note(err) == nil {
		select {
		case <-time.After(min(pause, recheckEvery)):
		case <-d.task.Done():
			_ = d.note(context.Cause(d.task)) // it is returned below
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.paused--
	return d.stop
}

func (d *durableRun) isIdle() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.paused == len(d.inUse) && time.Since(d.released) >= recheckEvery
}

// untilRetry returns the time until a step is retried in this run, or ErrSuspended.
func (d *durableRun) untilRetry() (time.Duration, error) {
	value, err := d.runner.RunStep(taskcontext.StepRequest{Op: durable.OpIdle})
	var milliseconds int64
	if err == nil && json.Unmarshal(value, &milliseconds) != nil {
		return recheckEvery, ErrSuspended
	}
	return time.Duration(milliseconds) * time.Millisecond, err
}

// hasTime reports whether a context has time left for a short backoff and another attempt of this length.
func hasTime(ctx context.Context, attempt time.Duration) bool {
	deadline, limited := ctx.Deadline()
	return !limited || time.Until(deadline) > 2*(attempt+2*time.Second)
}

// callDurable is the function that isHandlerGoroutine looks for.
//
//go:noinline
func callDurable(ctx context.Context, h Handler, m *Message) error { return h.Handle(ctx, m) }

// isHandlerGoroutine is false on a goroutine that the handler has started.
func isHandlerGoroutine() bool {
	entry := reflect.ValueOf(callDurable).Pointer()
	var stack [128]uintptr
	return slices.ContainsFunc(stack[:runtime.Callers(2, stack[:])], func(pc uintptr) bool {
		f := runtime.FuncForPC(pc)
		return f != nil && f.Entry() == entry
	})
}

// recordedWait returns the name under which a wait for these signals is recorded. That is an unused wait for other
// signals if the code has changed, and this one accepts its outcome.
func (d *durableRun) recordedWait(own string, signals []string) string {
	operation := durable.Operation(durable.OpWait, own)
	isKnown := d.Values[operation] != nil || slices.Contains(d.Open, operation) || slices.Contains(d.Order, operation)
	if isKnown || !isHandlerGoroutine() || d.unusedWait(signals, false) == "" {
		return own
	}
	d.othersHaveBegun.Do(func() { <-time.After(5 * recheckEvery) }) // the wait may be that of another goroutine
	return cmp.Or(d.unusedWait(signals, true), own)
}

// unusedWait returns the name of the first such wait, or "". With take, it counts as used.
func (d *durableRun) unusedWait(signals []string, take bool) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, other := range d.Order {
		name, isWait := strings.CutPrefix(other, durable.OpWait+":")
		earlier := durable.SignalNames(name)
		counter := durable.Operation(durable.OpWait, durable.WaitName(earlier, 0))
		isNext := isWait && name == durable.WaitName(earlier, d.uses[counter]+1)
		if isNext && !slices.Equal(earlier, signals) && accepts(signals, earlier, d.Values[other]) {
			if take {
				d.uses[counter]++
			}
			return name
		}
	}
	return ""
}

// accepts reports whether a wait for signals could have had the outcome of a wait for the earlier ones.
func accepts(signals, earlier []string, outcome json.RawMessage) bool {
	isWanted := func(name string) bool { return slices.Contains(signals, name) }
	var taken durable.Taken
	switch {
	case json.Unmarshal(outcome, &taken) != nil: // it was too large for the start of the run
		return len(slices.DeleteFunc(slices.Clone(earlier), isWanted)) == 0
	case taken.Name == "":
		return slices.ContainsFunc(earlier, isWanted)
	}
	return isWanted(taken.Name)
}
