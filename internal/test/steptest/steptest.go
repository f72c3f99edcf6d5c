package steptest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/task"
)

// Journal lists what the tasks of a test have done. The zero value is ready for concurrent use.
type Journal struct {
	mu     sync.Mutex
	events []string
}

// Add notes an event. It formats the operands as fmt.Sprint does.
func (j *Journal) Add(event ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.events = append(j.events, fmt.Sprint(event...))
}

// String returns the events, separated by spaces.
func (j *Journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return strings.Join(j.events, " ")
}

// Len returns the number of events.
func (j *Journal) Len() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.events)
}

// Step runs a step that notes its name and returns err.
func (j *Journal) Step(ctx context.Context, name string, err error) error {
	_, err = task.Step(ctx, name, func(context.Context) (string, error) {
		j.Add(name)
		return "result of " + name, err
	})
	return err
}

// SlowStep returns a branch with one step, which fails for good while broken is set.
func (j *Journal) SlowStep(name string, takes time.Duration, broken *atomic.Bool) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := task.Step(ctx, name, func(context.Context) (any, error) {
			if takes > 0 { // timers that are already due can crash the race detector in a synctest bubble
				<-time.After(takes)
			}
			if broken != nil && broken.Load() {
				return nil, task.Discard(errors.New("it is broken"))
			}
			j.Add(name)
			return nil, nil
		})
		return err
	}
}

// ShipOrRefund returns a task that refunds and fails if it cannot ship.
func (j *Journal) ShipOrRefund(broken *atomic.Bool) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := j.SlowStep("ship", 0, broken)(ctx); err != nil {
			return errors.Join(err, j.Step(ctx, "refund", nil))
		}
		return nil
	}
}

// FailsWhile returns an error as long as the counter stays above zero.
func FailsWhile(left *atomic.Int64) func(context.Context) (any, error) {
	return func(context.Context) (any, error) {
		if left.Add(-1) >= 0 {
			return nil, task.WithKind(errors.New("no stock"), "OutOfStock")
		}
		return nil, nil
	}
}

// InGroup runs branches as errgroup.WithContext does.
//
// Goroutines: one for each branch. InGroup blocks until all have returned. A panic ends the test binary.
func InGroup(ctx context.Context, branches ...func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var all sync.WaitGroup
	for _, branch := range branches {
		all.Go(func() {
			if err := branch(ctx); err != nil {
				cancel(err)
			}
		})
	}
	all.Wait()
	return context.Cause(ctx)
}
