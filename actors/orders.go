package actors

import (
	"cmp"
	"maps"
	"strings"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/job"
)

// heldJoining is the reason why a pool does not start consuming before the fleet has said whether it
// is paused.
const heldJoining = "until the fleet is heard"

// fleetOverrides holds the fleet-wide pauses and cancelled job ids. The fleet member writes them and
// all pools read them.
type fleetOverrides struct {
	awaited atomic.Bool                // the System has joined, and has not received the overrides yet
	kept    atomic.Pointer[fleet.Kept] // nil while there are none, so that the check costs a task one atomic load
}

// keep replaces the overrides, and applies the changes to the pools.
func (o *fleetOverrides) keep(k fleet.Kept, pools []*pool) {
	next := &k
	if len(k.Pauses)+len(k.Cancelled) == 0 {
		next = nil
	}
	old := cmp.Or(o.kept.Swap(next), &fleet.Kept{})
	first := o.awaited.Swap(false)
	for _, p := range pools {
		_, was := old.Pauses[p.Queue.Name]
		pause, is := k.Pauses[p.Queue.Name]
		switch {
		case is && !was:
			p.log.Info("paused on all instances", "by", pause.By, "reason", pause.Reason, "until", pause.Until)
		case was && !is:
			p.log.Info("the pause on all instances is over")
		case !first:
			continue
		}
		p.send(p.broker, &intakeChanged{pool: p})
	}
	if !maps.Equal(old.Cancelled, k.Cancelled) {
		cancelRunning(pools, o.cancels)
	}
}

// pauseOf returns the fleet-wide pause of a pool's queue, or nil.
func (o *fleetOverrides) pauseOf(p *pool) *fleet.Pause {
	if k := o.kept.Load(); k != nil {
		if pause, paused := k.Pauses[p.Queue.Name]; paused {
			return new(pause)
		}
	}
	return nil
}

// holds returns why the fleet keeps a pool from consuming, or "".
func (o *fleetOverrides) holds(p *pool) string {
	if o.awaited.Load() && p.arrived.Load() == 0 {
		return heldJoining
	}
	if pause := o.pauseOf(p); pause != nil {
		return "paused on all instances " + pause.Told()
	}
	return ""
}

// cancels reports whether the job of x, which must be decoded, has been cancelled fleet-wide. A dead
// letter that was replayed after the cancellation is not cancelled.
func (o *fleetOverrides) cancels(x *run) bool {
	k := o.kept.Load()
	if k == nil {
		return false
	}
	mark, marked := k.Cancelled[x.givenID()]
	if !marked {
		mark, marked = k.Cancelled[x.chainID()]
	}
	if !marked {
		return false
	}
	text, _ := x.message.Headers[headerReplayedAt].(string)
	replayed, err := time.Parse(time.RFC3339, text)
	return err != nil || replayed.Before(mark.At.Truncate(time.Millisecond))
}

// chainID returns the id of the chain if x is a later step of one (see task.StepID), and otherwise
// the id of x.
func (x *run) chainID() string {
	id := x.givenID()
	chain, numbered := strings.CutSuffix(strings.TrimRight(id, "0123456789"), ".")
	if parent, _ := x.message.Headers[job.HeaderParent].(string); numbered && strings.HasPrefix(parent+".", chain+".") {
		return chain
	}
	return id
}

// givenID returns the id that the publisher gave to a decoded job. An id that a pool generates is of
// no use here, because it means a different job on each instance.
func (x *run) givenID() string { return cmp.Or(x.message.MessageID, x.task.Load().ID) }
