package requests

import (
	"context"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/taskcontext"
	"github.com/magne-actors/magne-actors/task"
)

// This file answers the requests that set, release and list holds.

// A hold waits this long for a throttle that is not known, because its instance may just be starting.
const throttlePatience, throttleCheckEvery = 3 * time.Second, 100 * time.Millisecond

// HoldOptions has what the requests about holds need from their instance.
type HoldOptions struct {
	// Throttle describes the throttle with that name. It does not block.
	Throttle func(name string) Throttle
	// HashKey returns the form in which throttles know a key.
	HashKey func(key string) string
	// Apply blocks until the instance follows the holds that are in the store, or has failed to read them.
	Apply func(context.Context)
}

// Throttle says what the fleet knows about a throttle.
type Throttle struct {
	InFleet bool  // the instance has the fleet's current state
	Known   bool  // a member has the throttle, or has had it recently
	Refusal error // why a hold would have no effect, or nil
}

func (h *handlers) handleHolds(mux *task.Mux) {
	listing := make(chan struct{}, 1)
	mux.Handle(job.TaskHold, task.HandlerFunc(func(ctx context.Context, m *task.Message) error {
		return respond(ctx, struct{}{}, h.changeHold(ctx, m))
	}))
	mux.Handle(job.TaskHolds, task.HandlerFunc(func(ctx context.Context, m *task.Message) error {
		var target job.HoldTarget
		if err := h.readManaging(ctx, m, "list holds", &target); err != nil {
			return respond(ctx, nil, err)
		}
		return respondInTurn(ctx, listing, func(ctx context.Context) (any, error) { return h.listHolds(ctx, target) })
	}))
}

func (h *handlers) changeHold(ctx context.Context, m *task.Message) error {
	var r job.HoldRequest
	if err := h.readManaging(ctx, m, "hold or release keys", &r); err != nil {
		return err
	}
	if err := r.Check(); err != nil {
		return fmt.Errorf("%w: %w", jobstore.ErrInvalid, err)
	}
	name := r.ThrottleName()
	c := jobrecord.HoldChange{
		Scope: jobrecord.NewHoldScope(name, h.Holds.HashKey(r.Key)), Throttle: name, Key: r.Key, For: r.Duration(), Expires: m.Expires,
	}
	notSentBefore := time.Now()
	if call, isCall := ctx.Value(taskcontext.ResultKey{}).(Call); isCall && !call.Timestamp().IsZero() {
		c.SentBy = call.Timestamp().Add(timestampMargin)
		notSentBefore = call.Timestamp().Add(-timestampMargin)
	}
	// A sender that reconnects can publish a second copy, which may arrive just after its next call.
	err := h.onceSince(ctx, m, notSentBefore, func(ctx context.Context) error {
		if err := h.checkThrottle(ctx, c); err != nil {
			return err
		}
		return h.Store.ChangeHold(ctx, c)
	})
	if err == nil {
		h.Holds.Apply(ctx)
	}
	return err
}

// checkThrottle refuses a hold that would have no effect, and a release whose throttle is probably misspelled.
func (h *handlers) checkThrottle(ctx context.Context, c jobrecord.HoldChange) error {
	use := h.Holds.Throttle(c.Throttle)
	if c.For == 0 && use.Known {
		return nil
	}
	if c.For == 0 { // the throttle may have been removed since the hold was set
		if list, err := h.listHolds(ctx, job.TargetOf(c.Throttle)); err != nil || len(list.Holds) > 0 {
			return err
		}
	}
	for began := time.Now(); !use.Known && time.Since(began) < throttlePatience; use = h.Holds.Throttle(c.Throttle) {
		select {
		case <-time.After(throttleCheckEvery):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if !use.Known && !use.InFleet {
		return fmt.Errorf("the instance cannot check the throttle %.100q, because it has not joined the fleet: try again", c.Throttle)
	}
	if use.Refusal != nil {
		return fmt.Errorf("%w: %w", jobstore.ErrInvalid, use.Refusal)
	}
	return nil
}

func (h *handlers) listHolds(ctx context.Context, of job.HoldTarget) (job.HoldList, error) {
	all, _, err := h.Store.Holds(ctx)
	list := job.HoldList{Holds: []job.Hold{}}
	for _, hold := range all {
		if name := of.ThrottleName(); name == "" || name == hold.Throttle {
			list.Holds = append(list.Holds, job.Hold{HoldTarget: job.TargetOf(hold.Throttle), Key: hold.Key, Until: hold.Until})
		}
	}
	return list, err
}
