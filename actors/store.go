package actors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/align"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file connects a System to its job store. It runs the store, renews the leases of running
// tasks, and stops the pools with records while the store cannot be used.

// storeID is the node id of the store. It is not a valid pool name.
const storeID = "control:store"

const (
	storeCheckEvery = 100 * time.Millisecond
	renewEvery      = time.Second
)

// heldOpeningStore is the reason why a pool does not consume before the store has been reached.
const heldOpeningStore = "until the job store has been opened"

// The kinds of the warnings about the store.
const (
	warnStoreUnavailable = "store_unavailable"
	warnStoreMismatch    = "store_mismatch"
)

// jobStore is a System's connection to its store.
type jobStore struct {
	*store.Store
	system     *System
	updating   sync.Mutex                // Mutex: serializes update, which only sends messages
	hold       atomic.Pointer[storeHold] // nil while the store can be used
	slow       atomic.Int64              // the mean time of a write while the store is slow, and otherwise 0
	fleetState atomic.Pointer[fleet.StoreUse]
	changed    chan struct{}      // capacity 1; noteChange sends
	recounts   chan chan struct{} // countNow sends; keepCounting closes each request after its count
	resumer    resumer
	observer   observer
	steps      stepStore
	notDurable sync.Map // the names of the tasks that have been advised to become durable
	offered    string   // the store id that the fleet has been told; guarded by updating
}

// storeHold says why the pools with records must not consume.
type storeHold struct {
	kind, cause, remedy string // those of the warning; empty while the store is being opened
}

func newJobStore(s *System) *jobStore {
	j := &jobStore{Store: s.opts.Store, system: s, changed: make(chan struct{}, 1), recounts: make(chan chan struct{})}
	j.hold.Store(new(storeHold))
	j.fleetState.Store(new(fleet.StoreUse))
	j.resumer.records = j
	j.observer.records = j
	j.observer.needed = make(chan struct{})
	j.steps = j.Runtime(durable.Access{})
	s.relays.Store(&j.resumer, nil)
	s.fleet.join()
	return j
}

// Store returns Options.Store, which may be nil.
func (s *System) Store() *store.Store { return s.opts.Store }

// requests returns the pool that answers requests about jobs, or nil. j may be nil.
func (j *jobStore) requests() *pool {
	if j == nil {
		return nil
	}
	p, _ := j.system.pools.find(store.Queue) // a burst has none
	return p
}

// checkStore returns an error if a pool needs a store that the System lacks.
func (s *System) checkStore(p *Pool) error {
	keepsRecords := p.Store || p.RecordOnly
	if keepsRecords && s.records == nil {
		return fmt.Errorf("actors: pool %q keeps records, but the instance was started without a job store", p.Name)
	}
	return nil
}

func (j *jobStore) service() Service {
	return Service{ID: storeID, Kind: treenode.Control, Run: j.run, Inspect: j.inspect}
}

// run blocks until ctx ends. The loops are separate because each may wait for the database.
func (j *jobStore) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	loops := []func(){
		func() { _ = j.Run(ctx) }, // it returns only nil
		func() { j.repeat(ctx, renewEvery, func() { j.renew(ctx) }) },
		func() { j.observer.run(ctx) },
		func() { j.observer.pollCancellations(ctx) },
		func() { j.resumer.resume(ctx) },
		func() { j.resumer.count(ctx) },
		func() { j.keepCounting(ctx) },
		func() { j.watch(ctx) },
	}
	ended := make(chan error, len(loops))
	for _, loop := range loops {
		goSafe(func() { loop(); ended <- nil }, func(err error) { ended <- err })
	}
	err := <-ended
	cancel()
	for range loops[1:] {
		err = errors.Join(err, <-ended)
	}
	return err
}

// repeat calls f immediately and then at each interval, together with the store's other polls, until ctx ends.
func (j *jobStore) repeat(ctx context.Context, interval time.Duration, f func()) {
	repeat(ctx, func() time.Duration { return j.untilPoll(interval) }, f)
}

// repeat calls f until ctx ends. untilNext returns the time from the start of one call to that of the next.
func repeat(ctx context.Context, untilNext func() time.Duration, f func()) {
	tick := time.NewTimer(untilNext())
	defer tick.Stop()
	for ctx.Err() == nil {
		f()
		select {
		case <-tick.C:
			tick.Reset(untilNext())
		case <-ctx.Done():
		}
	}
}

func (j *jobStore) untilPoll(interval time.Duration) time.Duration {
	return j.Runtime(durable.Access{}).UntilPoll(interval)
}

// watch keeps the pools and the warnings up to date with the store and the fleet, until ctx ends.
func (j *jobStore) watch(ctx context.Context) {
	logged := new(storeHold)
	meter := new(writeMeter)
	for ctx.Err() == nil {
		j.update()
		j.measure(meter)
		logged = j.logWarnings(logged)
		interval := measureEvery
		if p := j.requests(); p != nil && p.isDraining() {
			j.endWaits()
			interval = storeCheckEvery // further requests may arrive
		}
		select {
		case <-align.Next(interval):
		case <-j.Runtime(durable.Access{}).Changed():
		case <-j.changed:
		case <-ctx.Done():
		}
	}
}

// noteChange tells watch that the fleet, the pools or their throttles have changed, or that the pool for
// requests has begun to drain. It does not block. j may be nil.
func (j *jobStore) noteChange() {
	if j != nil {
		wake(j.changed)
	}
}

// update stops or resumes the pools if the store's condition has changed. It does not block.
func (j *jobStore) update() {
	j.updating.Lock()
	defer j.updating.Unlock()
	id := j.ID()
	member := j.system.fleet.member
	if id != j.offered {
		j.offered = id
		member.Changed()
	}
	j.followFleet()
	j.observer.startIfNeeded()
	var next *storeHold
	if o := j.Outage(); o != nil {
		next = &storeHold{warnStoreUnavailable, fmt.Sprintf("the job store %s is unavailable: %s", j.name(), errorText(o.Err)), storeRemedy(o.Err)}
	} else if id == "" {
		next = new(storeHold)
	} else if other := member.OtherStore(id); other != "" {
		next = &storeHold{warnStoreMismatch, fmt.Sprintf("the job store %s is not the one that the instance %s uses", j.name(), other), remedyStoreMismatch}
	}
	old := j.hold.Swap(next)
	sameCause := old != nil && next != nil && *old == *next
	if old == next || sameCause {
		return
	}
	for _, p := range j.system.pools.all() {
		if p.records != nil {
			p.send(p.broker, &intakeChanged{pool: p})
		}
	}
}

// warnings returns a warning for each pool that h affects. h may be nil.
func (j *jobStore) warnings(h *storeHold) (all []supervisor.Warning) {
	if h == nil || h.kind == "" {
		return nil
	}
	for _, p := range j.system.pools.all() {
		if p.Store {
			all = append(all, supervisor.Warning{Kind: h.kind, Name: p.Name, Cause: "It starts no jobs, because " + h.cause + ".", Remedy: h.remedy})
		}
		if p.RecordOnly {
			all = append(all, supervisor.Warning{Kind: h.kind, Name: p.Name, Cause: "Its jobs run, but their records are late or missing, because " + h.cause + ".", Remedy: h.remedy})
		}
	}
	return all
}

// logWarnings logs the warnings that have begun or ended since last, and returns the current hold.
func (j *jobStore) logWarnings(last *storeHold) *storeHold {
	h := cmp.Or(j.hold.Load(), new(storeHold))
	if h.kind == last.kind {
		return last
	}
	j.logChanges(j.warnings(last), j.warnings(h))
	return h
}

// logChanges logs the warnings that are in only one of the two lists.
func (j *jobStore) logChanges(before, after []supervisor.Warning) {
	has := func(all []supervisor.Warning, w supervisor.Warning) bool {
		return slices.ContainsFunc(all, func(o supervisor.Warning) bool { return o.Kind == w.Kind && o.Name == w.Name })
	}
	for _, w := range before {
		if !has(after, w) {
			j.system.log.Info("warning cleared", "kind", w.Kind, "name", w.Name)
		}
	}
	for _, w := range after {
		if !has(before, w) {
			j.system.log.Warn("warning raised", "kind", w.Kind, "name", w.Name, "cause", w.Cause, "remedy", w.Remedy)
		}
	}
}

func (j *jobStore) name() string { return cmp.Or(j.Options().Name, "of this program") }

// holds returns why the store keeps a pool from consuming, or "". j may be nil. The pool for requests
// continues during an outage, so that callers learn the cause.
func (j *jobStore) holds(p *pool) string {
	if j == nil || p.RecordOnly {
		return ""
	}
	h := j.hold.Load()
	if h == nil {
		return ""
	}
	if !p.Store && h.kind == warnStoreUnavailable {
		return ""
	}
	return cmp.Or(h.cause, heldOpeningStore)
}

// inspect adds a warning for each pool that the store stops.
func (j *jobStore) inspect(n *supervisor.Node) {
	defer func() { n.Warnings = mergeWarnings(n.Warnings) }()
	n.Detail = j.Options().Name
	n.Warnings = slices.Concat(n.Warnings, j.slowWarnings(time.Duration(j.slow.Load())), j.resumer.current(), j.observer.warnings(time.Now()))
	h := j.hold.Load()
	if h == nil {
		n.Warnings = append(n.Warnings, j.backlogWarnings()...)
	}
	if h == nil || h.kind == "" || n.State != treenode.Up {
		return
	}
	n.State = "unavailable"
	n.LastError = h.cause
	if o := j.Outage(); o != nil {
		n.Since = &o.Since
	}
	n.Warnings = append(n.Warnings, j.warnings(h)...)
}

// renew extends the leases of the unsettled runs and writes their progress. It cancels the tasks
// whose jobs have been cancelled or taken over.
func (j *jobStore) renew(ctx context.Context) {
	var claims []*store.Claim
	runs := map[*store.Claim]*run{}
	for _, p := range j.system.pools.all() {
		if l := p.ledger.Load(); p.Store && l != nil {
			l.inspect(func(x *run) {
				// Most jobs end before they need a renewal.
				if r := x.record.Load(); r != nil && r.leased.Load() && time.Since(r.claimed) > renewEvery/4 {
					claims = append(claims, r.claim)
					runs[r.claim] = x
				}
			})
		}
	}
	cancelled, lost := j.Renew(ctx, claims)
	for _, c := range cancelled {
		runs[c].interrupt(ErrCancelled)
	}
	for _, c := range lost {
		runs[c].interrupt(errLeaseLost)
	}
}

// interrupt cancels the task of x, if it is running and has not been cancelled yet.
func (x *run) interrupt(cause error) {
	if x.task.Load() != nil && x.state.Load() == stateRunning && x.context.Err() == nil {
		p := x.generation.pool
		p.log.Warn("cancelling a job", p.logAttrs(x, "cause", cause)...)
		x.context.cancel(cause)
	}
}
