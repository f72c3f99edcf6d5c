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

// heldJoining holds a pool that has not consumed yet and does not know whether it may.
const heldJoining = "until the fleet is heard"

// orders are the pauses and the cancelled tasks that the fleet keeps. All pools read them.
type orders struct {
	awaited atomic.Bool                // the System has joined, and has not heard them yet
	kept    atomic.Pointer[fleet.Kept] // nil while there are none, so that a task pays one load
}

// keep puts other orders in force.
func (o *orders) keep(k fleet.Kept, pools []*pool) {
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

// pauseOf is the pause that is kept for the queue of a pool, or nil.
func (o *orders) pauseOf(p *pool) *fleet.Pause {
	if k := o.kept.Load(); k != nil {
		if pause, paused := k.Pauses[p.Queue.Name]; paused {
			return new(pause)
		}
	}
	return nil
}

// holds says why the orders have a pool take nothing, or "".
func (o *orders) holds(p *pool) string {
	if o.awaited.Load() && p.arrived.Load() == 0 {
		return heldJoining
	}
	if pause := o.pauseOf(p); pause != nil {
		return "paused on all instances " + pause.Told()
	}
	return ""
}

// cancels reports whether a run, whose task is decoded, is marked. A dead letter that was
// replayed since is wanted after all.
func (o *orders) cancels(x *run) bool {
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

// chainID is the id of the chain of which x is a later step, as task.StepID has made it, or else
// that of x itself.
func (x *run) chainID() string {
	id := x.givenID()
	chain, numbered := strings.CutSuffix(strings.TrimRight(id, "0123456789"), ".")
	if parent, _ := x.message.Headers[job.HeaderParent].(string); numbered && strings.HasPrefix(parent+".", chain+".") {
		return chain
	}
	return id
}

// givenID is the id that the publisher has given a task that is decoded. The one that a pool
// makes up means another task on each instance.
func (x *run) givenID() string { return cmp.Or(x.message.MessageID, x.task.Load().ID) }
