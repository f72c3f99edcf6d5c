package actors

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/align"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file stops the pools with records while the job store cannot be used, and warns about that.

// storeCheckEvery is how soon something that waits for the store looks again.
const storeCheckEvery = 100 * time.Millisecond

// heldOpeningStore is the reason why a pool does not consume before the store has been reached.
const heldOpeningStore = "until the job store has been opened"

// storeMonitor follows the condition of the store, and what the fleet says about it.
type storeMonitor struct {
	store         *jobstore.Store
	pools         *poolList
	member        *fleet.Member
	log           *slog.Logger
	startObserver func() // observer.startIfNeeded

	hold       atomic.Pointer[storeHold] // nil while the store can be used
	slow       atomic.Int64              // the mean time of a write while the store is slow, and otherwise 0
	fleetState atomic.Pointer[fleet.StoreUse]
	changed    <-chan struct{} // see System.storeChanged

	updating sync.Mutex // Mutex: serializes update, which only sends messages
	offered  string     // the store id that the fleet has been told; guarded by updating
}

// storeHold says why the pools with records must not consume.
type storeHold struct {
	kind, cause, remedy string // those of the warning; empty while the store is being opened
}

func (h *storeHold) reason() string { return cmp.Or(h.cause, heldOpeningStore) }

// watch keeps the pools and the warnings up to date with the store and the fleet, until ctx ends.
func (m *storeMonitor) watch(ctx context.Context) {
	logged := new(storeHold)
	var loggedDamage []supervisor.Warning
	meter := new(writeMeter)
	for ctx.Err() == nil {
		m.update()
		m.measure(meter)
		logged = m.logWarnings(logged)
		damage := m.damageWarnings()
		logWarningChanges(m.log, loggedDamage, damage)
		loggedDamage = damage
		interval := measureEvery
		if p := m.pools.requestPool(); p != nil && p.isDraining() {
			endWaits(p)
			interval = storeCheckEvery // further requests may arrive
		}
		select {
		case <-align.Next(interval):
		case <-m.store.Changed():
		case <-m.changed:
		case <-ctx.Done():
		}
	}
}

// update stops or resumes the pools if the store's condition has changed. It does not block.
func (m *storeMonitor) update() {
	m.updating.Lock()
	defer m.updating.Unlock()
	id := m.store.ID()
	if id != m.offered {
		m.offered = id
		m.member.Changed()
	}
	m.followFleet()
	m.startObserver()
	var next *storeHold
	if o := m.store.Outage(); o != nil {
		next = &storeHold{warning.StoreUnavailable, fmt.Sprintf("the job store %s is unavailable: %s", storeName(m.store), errorText(o.Err)), storeRemedy(o.Err)}
	} else if id == "" {
		next = new(storeHold)
	} else if other := m.member.OtherStore(id); other != "" {
		next = &storeHold{warning.StoreMismatch, fmt.Sprintf("the job store %s is not the one that the instance %s uses", storeName(m.store), other), remedyStoreMismatch}
	}
	old := m.hold.Swap(next)
	sameCause := old != nil && next != nil && *old == *next
	if old == next || sameCause {
		return
	}
	for _, p := range m.pools.all() {
		if p.records != nil {
			p.send(p.broker, &intakeChanged{pool: p})
		}
	}
}

// warnings returns a warning for each pool that h affects. h may be nil.
func (m *storeMonitor) warnings(h *storeHold) (all []supervisor.Warning) {
	if h == nil || h.kind == "" {
		return nil
	}
	for _, p := range m.pools.all() {
		if p.Store {
			all = append(all, supervisor.Warning{Kind: h.kind, Name: p.Name, Cause: "It starts no jobs, because " + h.cause + ".", Remedy: h.remedy})
		}
		if p.RecordOnly {
			all = append(all, supervisor.Warning{Kind: h.kind, Name: p.Name, Cause: "Its jobs run, but their records are late or missing, because " + h.cause + ".", Remedy: h.remedy})
		}
	}
	return all
}

// damageWarnings returns a warning if SQLite has reported damage, and the file has not passed a check since.
func (m *storeMonitor) damageWarnings() []supervisor.Warning {
	err := m.store.Damage()
	if err == nil {
		return nil
	}
	return []supervisor.Warning{{
		Kind: warning.StoreLost, Name: "sqlite", Remedy: storeRemedy(err),
		Cause: fmt.Sprintf("The job store %s is damaged, so records may be lost and suspended jobs may not continue: %s.", storeName(m.store), errorText(err)),
	}}
}

// logWarnings logs the warnings that have begun or ended since last, and returns the current hold.
func (m *storeMonitor) logWarnings(last *storeHold) *storeHold {
	h := cmp.Or(m.hold.Load(), new(storeHold))
	if h.kind == last.kind {
		return last
	}
	logWarningChanges(m.log, m.warnings(last), m.warnings(h))
	return h
}

// logWarningChanges logs the warnings that are in only one of the two lists.
func logWarningChanges(log *slog.Logger, before, after []supervisor.Warning) {
	has := func(all []supervisor.Warning, w supervisor.Warning) bool {
		return slices.ContainsFunc(all, func(o supervisor.Warning) bool { return o.Kind == w.Kind && o.Name == w.Name })
	}
	for _, w := range before {
		if !has(after, w) {
			log.Info("warning cleared", "kind", w.Kind, "name", w.Name)
		}
	}
	for _, w := range after {
		if !has(before, w) {
			log.Warn("warning raised", "kind", w.Kind, "name", w.Name, "cause", w.Cause, "remedy", w.Remedy)
		}
	}
}

// storeName names a store in a warning.
func storeName(s *jobstore.Store) string { return cmp.Or(s.Options().Name, "of this program") }

// backlogWarnings reports the pools that cannot read their backlogs although the store is available.
func (m *storeMonitor) backlogWarnings() (all []supervisor.Warning) {
	for _, p := range m.pools.all() {
		if text := p.backlog.failure.Load(); text != nil {
			all = append(all, supervisor.Warning{
				Kind: warning.StoreUnavailable, Name: p.Name, Cause: "It cannot read the jobs that wait for a limit from the job store: " + *text + ".",
				Remedy: "Run `magne-actors doctor`. The jobs are safe in the job store, and the pool keeps trying.",
			})
		}
	}
	return all
}
