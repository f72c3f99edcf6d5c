package actors

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/requests"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file keeps the instance's copy of the holds that applications and operators have set. The job store owns
// them, and backlog_hold.go applies them.

// holdSet has the holds that had not ended when they were read. It does not change.
type holdSet struct {
	version jobrecord.HoldsVersion
	byScope map[jobrecord.HoldScope]jobrecord.Hold
	// byThrottle has the hashes of the keys, so that a job is checked without hashing anything.
	byThrottle map[string]map[string]jobrecord.HoldScope
}

func newHoldSet(all []jobrecord.Hold, v jobrecord.HoldsVersion) *holdSet {
	s := &holdSet{version: v, byScope: map[jobrecord.HoldScope]jobrecord.Hold{}, byThrottle: map[string]map[string]jobrecord.HoldScope{}}
	for _, h := range all {
		if s.byThrottle[h.Throttle] == nil {
			s.byThrottle[h.Throttle] = map[string]jobrecord.HoldScope{}
		}
		s.byThrottle[h.Throttle][h.Scope.KeyHash()] = h.Scope
		s.byScope[h.Scope] = h
	}
	return s
}

// has reports whether a key is held. s may be nil.
func (s *holdSet) has(scope jobrecord.HoldScope) bool {
	if s == nil {
		return false
	}
	_, found := s.byScope[scope]
	return found
}

// holdCopy follows the holds in the store.
type holdCopy struct {
	store  *jobstore.Store
	pools  *poolList
	member *fleet.Member
	log    *slog.Logger
	wanted chan struct{} // capacity 1: a router sends while a job waits for the first copy

	current atomic.Pointer[holdSet] // nil until the holds have been read, and while no pool has a throttle
	failure atomic.Pointer[string]  // why they cannot be read, or nil

	refreshing sync.Mutex // Mutex: it keeps an older result from replacing a newer one

	unenforced map[string]bool // the throttles whose holds have no effect; only run uses it
}

func (c *holdCopy) forRequests() requests.HoldOptions {
	return requests.HoldOptions{
		HashKey: hashKey,
		Apply:   func(ctx context.Context) { _ = c.refresh(ctx) }, // run tries again, and a warning reports the error
		Throttle: func(name string) requests.Throttle {
			use := c.member.ThrottleUse(name)
			return requests.Throttle{InFleet: use.InFleet, Known: use.Known, Refusal: use.CheckHolds(name)}
		},
	}
}

// run blocks until ctx ends.
func (c *holdCopy) run(ctx context.Context) {
	for ctx.Err() == nil {
		wanted := c.wanted
		if c.refresh(ctx) != nil {
			wanted = nil // the routers ask ten times a second
		}
		c.logUnenforced()
		select {
		case <-time.After(c.store.UntilPoll(jobrecord.RefreshHoldsEvery)):
		case <-wanted:
		case <-ctx.Done():
		}
	}
}

// refresh blocks until the copy has all changes that were committed before the call. After an error, the old copy stays.
func (c *holdCopy) refresh(ctx context.Context) error {
	c.refreshing.Lock()
	defer c.refreshing.Unlock()
	if c.store.ID() == "" || !c.isNeeded() {
		c.current.Store(nil)
		c.failure.Store(nil)
		return nil
	}
	err := c.read(ctx)
	if err == nil {
		c.failure.Store(nil)
	} else if ctx.Err() == nil {
		c.failure.Store(new(errorText(err)))
	}
	return err
}

func (c *holdCopy) read(ctx context.Context) error {
	records := c.store
	if old := c.current.Load(); old != nil {
		if v, err := records.HoldsVersion(ctx); err != nil || v == old.version {
			return err
		}
	}
	all, v, err := records.Holds(ctx)
	if err != nil {
		return err
	}
	c.current.Store(newHoldSet(all, v))
	for _, p := range c.pools.all() {
		if p.Store {
			p.wakeRouter()
		}
	}
	return nil
}

func (c *holdCopy) isNeeded() bool {
	for _, p := range c.pools.all() {
		for range p.limits.throttles { // also one without keys, so that logUnenforced sees its holds
			return true
		}
	}
	return false
}

// logUnenforced reports once that a deployment has taken away what the holds of a throttle need.
func (c *holdCopy) logUnenforced() {
	var throttles map[string]map[string]jobrecord.HoldScope
	if set := c.current.Load(); set != nil {
		throttles = set.byThrottle
	}
	before := c.unenforced
	c.unenforced = map[string]bool{}
	for name := range throttles {
		use := c.member.ThrottleUse(name)
		if err := use.CheckHolds(name); use.Known && err != nil {
			c.unenforced[name] = true
			if !before[name] {
				c.log.Warn("jobs start although their keys are held", "throttle", name, "err", err)
			}
		}
	}
}

// warnings reports that the holds cannot be read although the store is available.
func (c *holdCopy) warnings() []supervisor.Warning {
	text := c.failure.Load()
	if text == nil {
		return nil
	}
	effect := "new holds and releases have no effect on this instance"
	if c.current.Load() == nil {
		effect = "no job starts whose limit has a key"
	}
	return []supervisor.Warning{{
		Kind: warning.StoreUnavailable, Name: "holds", Cause: "The holds cannot be read from the job store, so " + effect + ": " + *text + ".",
		Remedy: "Run `magne-actors doctor`. The instance keeps trying.",
	}}
}
