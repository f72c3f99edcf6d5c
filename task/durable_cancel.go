package task

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/taskcontext"
)

// This file records the steps and waits that a durable task has cancelled, as errgroup does after a failure. They
// must not succeed in a later run, in which the cancellation may come later.

type cancelledOperations struct {
	recorded map[string]bool // by earlier runs

	mu      sync.Mutex // held while they are recorded
	unsaved []string
	steps   int
}

func (d *durableRun) readStopped() {
	c := &d.cancelled
	c.recorded = map[string]bool{}
	for {
		var operations []string
		if json.Unmarshal(d.Values[durable.Operation(taskcontext.StepBegin, durable.StoppedStep(c.steps+1))], &operations) != nil {
			return
		}
		c.steps++
		for _, operation := range operations {
			c.recorded[operation] = true
		}
	}
}

// isCancelled reports whether the task itself has cancelled a context.
func (d *durableRun) isCancelled(ctx context.Context) bool {
	return d.Order != nil && errors.Is(ctx.Err(), context.Canceled) && d.task.Err() == nil && d.stopped() == nil
}

// hasFailedSibling reports whether the recorded failure of another goroutine has cancelled this one.
func (d *durableRun) hasFailedSibling(ctx context.Context) bool {
	cause := context.Cause(ctx)
	isRecorded := errors.Is(cause, ErrStepFailed) || errors.Is(cause, ErrWaitTimeout)
	return isRecorded && d.isCancelled(ctx) && !isHandlerGoroutine()
}

// reportsCancellation reports whether err says that ctx was cancelled.
func reportsCancellation(ctx context.Context, err error) bool {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.Cause(ctx)) {
		return true
	}
	return strings.Contains(err.Error(), context.Canceled.Error()) // gRPC keeps only the text
}

// cancel ends an operation, and returns the error for its caller. beforeStart says that the operation is a step
// whose context had ended before its function was called.
func (d *durableRun) cancel(ctx context.Context, r taskcontext.StepRequest, beforeStart bool) error {
	operation := durable.Operation(r.Op, r.Name)
	withdrawn, _ := json.Marshal([]string{operation}) // strings cannot fail
	poll := taskcontext.StepRequest{Op: durable.OpPoll, Value: withdrawn}
	if beforeStart {
		poll.Name = r.Name
	}
	if _, err := d.runner.RunStep(poll); err != nil {
		return d.note(err)
	}
	c := &d.cancelled
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unsaved = append(c.unsaved, operation)
	return ctx.Err()
}

// cancelledInStep keeps the value of a step small.
const cancelledInStep = 100

// saveCancelled is called before the task begins anything else. A task that fails instead may cancel nothing in its retry.
func (d *durableRun) saveCancelled() error {
	c := &d.cancelled
	c.mu.Lock()
	defer c.mu.Unlock()
	for operations := range slices.Chunk(c.unsaved, cancelledInStep) {
		c.steps++
		name := durable.StoppedStep(c.steps)
		value, _ := json.Marshal(operations) // strings cannot fail
		for _, r := range []taskcontext.StepRequest{{Op: taskcontext.StepBegin, Name: name}, {Op: taskcontext.StepRecord, Name: name, Value: value}} {
			if _, err := d.runner.RunStep(r); err != nil {
				return err
			}
		}
	}
	c.unsaved = nil
	return nil
}

// longestReplay is how long a run may take to cancel an operation again.
const longestReplay = 5 * time.Second

// awaitCancellation lets the error that has caused a cancellation come first in this run too.
func (d *durableRun) awaitCancellation(ctx context.Context, r taskcontext.StepRequest) error {
	select {
	case <-ctx.Done():
		<-time.After(recheckEvery) // the failure of an outer group may have come before that of its own
	case <-time.After(longestReplay):
	}
	return fmt.Errorf("%s %q was cancelled in an earlier run; to run it, use `dlq replay --retry-steps`: %w", r.Op, r.Name, context.Canceled)
}
