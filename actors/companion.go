package actors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// Companion is one more process of the program of a pool, which gets no tasks of its queue and
// is not recycled: for what an application does once, however many workers it has, and for what
// it is asked while all of them are busy. Its MAGNE_SLOT begins with "companion:".
// The zero value is ready for Pool.Companion of one pool at a time.
type Companion struct {
	slot atomic.Pointer[process.Slot] // of the present incarnation; nil before the first
}

// askCompanionAgain is the wait for a companion that is not ready.
const askCompanionAgain = 50 * time.Millisecond

// Call has the companion run a task and returns its result. It blocks until then, also while the
// process starts, or until ctx ends. Calls take turns.
func (c *Companion) Call(ctx context.Context, name string, args json.RawMessage) ([]byte, error) {
	var r returned
	ctx = context.WithValue(ctx, task.ResultKey{}, &r)
	for {
		if s := c.slot.Load(); s != nil {
			if err := s.Run(ctx, &task.Message{Name: name, Args: args, Attempt: 1}); !errors.Is(err, process.ErrNotStarted) {
				return r.result, errors.Join(err, r.err)
			}
		}
		select {
		case <-time.After(askCompanionAgain):
		case <-ctx.Done():
			return nil, fmt.Errorf("actors: the companion is not ready: %w", context.Cause(ctx))
		}
	}
}

// returned is the result of a call.
type returned struct {
	result []byte
	err    error
}

// Return implements [task.Returner].
func (r *returned) Return(result []byte, err error) { r.result, r.err = result, err }

func companionID(pool string) string { return "companion:" + pool + "/1" }

// child is its place in the tree, below a supervisor of its own that never gives up: tasks can run
// without it. Each incarnation has a slot of its own, with the options that the pool has by then.
// So a new process never runs beside the old one, whose ports it may want.
func (c *Companion) child(p *pool) supervisor.Child {
	with := func(f func(*process.Slot)) {
		if s := p.companion.Load(); s != nil {
			f(s)
		}
	}
	one := supervisor.Child{
		ID: companionID(p.Name), Kind: "control", Shutdown: companionDrain + 10*time.Second,
		Producer: func() actor.Actor {
			o := p.latest.Load()
			s := process.NewSlot(companionID(p.Name), process.Options{
				Pool: o.Pool, Host: o.Host, Spec: o.Spec, Secrets: o.Secrets, Log: o.Log, Logger: o.Logger,
				StartTimeout: o.StartTimeout, DrainTimeout: companionDrain,
			})
			p.companion.Store(s)
			c.slot.Store(s)
			return unawaited{s.Actor()}
		},
		Kill:    func(*actor.PID, int) { with(func(s *process.Slot) { _ = s.Kill() }) }, // it has ended otherwise
		Inspect: func(n *supervisor.Node) { with(func(s *process.Slot) { s.Inspect(n) }) },
	}
	patient := &supervisor.Spec{ // its backoff keeps it below the intensity
		Intensity: 20, Period: time.Second,
		Backoff: supervisor.Backoff{Initial: 100 * time.Millisecond, Factor: 2, Max: 30 * time.Second, ResetAfter: time.Minute},
	}
	return supervisor.Child{ID: "companion:" + p.Name, Kind: "sup", Supervisor: patient, Children: []supervisor.Child{one}}
}

// companionDrain is how long a companion has to answer the call that it has when it is to end.
const companionDrain = 5 * time.Second

// unawaited is the actor of a slot that is no supervisor.Starter: an application that loads for a
// minute must not hold up the pools that start after its own.
type unawaited struct{ actor.Actor }

// Drains makes it a Drainer: it ends when its process has.
func (unawaited) Drains() {}
