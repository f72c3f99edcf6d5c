package actors

import (
	"cmp"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/backlog"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/task"
)

// In a pool with records, jobs that cannot start wait in the job store, and each partition starts its oldest job
// first. This file decides which runs move there. backlog_lease.go turns stored jobs into runs again, and
// backlog_sync.go talks to the store.

// storedBacklog is the router's state for the jobs in the store. Only the router uses it.
type storedBacklog struct {
	router *router
	pool   *pool
	index  *backlog.Index
	speed  backlog.Speed
	leases leases
	sync   syncState

	lastArrival int64     // see run.arrived
	scannedAt   time.Time // when moveWaiting last looked at the subqueues
}

// backlogLine names a partition and its limit.
type backlogLine struct {
	partition durable.Partition
	limit     string
}

// runBacklog is the part of a run that only backlogs need. The router owns it, except while a worker has the run.
type runBacklog struct {
	arrived  int64        // see durable.NewBacklogJob
	lease    *lease       // nil unless its message comes from the store
	line     *backlogLine // the result of pool.limitLine, once that is known
	unique   *backlogLine // nil if it has no unique key, or if no job was known to wait for one
	counted  bool         // the store has counted its start for its quotas
	refunded bool         // it has taken that back, after another job may have been refused because of it
}

// limitLine returns where x waits for its throttles and its turn in fair queuing, or nil if it has neither.
func (p *pool) limitLine(x *run) *backlogLine {
	if x.line != nil || x.isOutOfTurn() {
		return x.line
	}
	priority := min(x.message.Priority, p.Queue.MaxPriority())
	switch {
	case x.limit != nil:
		x.line = p.newLine(priority, x.limit.throttle.name(), x.fairKey+" "+x.limit.key)
	case p.Fair != "":
		x.line = p.newLine(priority, cmp.Or(p.Throttle, durable.LimitFair), x.fairKey)
	}
	return x.line
}

func (p *pool) newLine(priority uint8, limit, key string) *backlogLine {
	return &backlogLine{durable.NewPartition(p.Queue.Name, priority, limit, key), limit}
}

// uniqueLine returns where x waits for its unique key, or nil. m may be nil.
func (p *pool) uniqueLine(x *run, m *task.Message) *backlogLine {
	if m == nil {
		return nil
	}
	key := p.uniqueKey(x, m)
	if key == "" {
		return nil
	}
	return p.newLine(0, durable.LimitUnique+m.Name, key)
}

// accepts reports whether runs may move to the store. Otherwise they are deferred. b may be nil.
func (b *storedBacklog) accepts() bool {
	return b != nil && b.pool.burst == nil && b.pool.records.fleetState.Load().Backlogs
}

// noteArrivals gives the runs their places in the order of their partitions.
func (b *storedBacklog) noteArrivals(runs []*run) {
	b.lastArrival = max(b.lastArrival, time.Now().UnixMicro())
	for _, x := range runs {
		b.lastArrival++
		x.arrived = b.lastArrival
	}
}

// joinLine stores a waiting run if it would overtake stored jobs. b may be nil.
func (b *storedBacklog) joinLine(x *run) {
	if b == nil || b.index.Empty() || !b.accepts() {
		return
	}
	isSuspect := x.trial != nil || x.groupSize > 0
	if isSuspect || b.isLeasedFromItsLine(x) {
		return
	}
	switch line := b.pool.limitLine(x); {
	case x.unique != nil && b.index.HasJobs(x.unique.partition):
		b.moveTo(x.unique, x)
	case line != nil && b.index.HasJobs(line.partition) && !b.mayOvertake(x, line):
		b.moveTo(line, x)
	}
}

// isLeasedFromItsLine is false for a leased run if the limits have changed since it was stored.
func (b *storedBacklog) isLeasedFromItsLine(x *run) bool {
	return x.lease != nil && (x.lease.outOfTurn || x.lease.isFrom(x.unique) || x.lease.isFrom(b.pool.limitLine(x)))
}

// moveTo makes a run that no worker holds wait in the store.
func (b *storedBacklog) moveTo(line *backlogLine, x *run) {
	x.leave()
	if x.lease.isFrom(line) {
		b.putBack(x)
		return
	}
	x.verdict = &verdict{action: retryIt, reason: reasonTurn, attempt: attemptOf(x.message), uncounted: true, line: line}
	b.router.conclude(x)
}

// moveWaiting stores the subqueues that wait for long or fill the pool, and returns the leased runs of keys that
// cannot start while other keys wait for their room.
func (b *storedBacklog) moveWaiting(now time.Time) {
	d := b.router.workers
	count := &d.ledger.count
	if d.fair == nil || count[waiting] == 0 {
		return
	}
	full := count[waiting]+count[assigned]+count[onHold]-len(b.leases.byTag) > b.pool.limits.Load().low
	pause := recheckAfter
	if full {
		pause = time.Duration(len(d.fair.subqueues)) * pausePerKey
	}
	if now.Sub(b.scannedAt) < pause {
		d.alarm.within(b.pool, pause)
		return
	}
	b.scannedAt = now
	highest := uint8(0)
	for l := range d.fair.all {
		highest = max(highest, l.priority)
		if line := b.pool.limitLine(l.head); line != nil {
			mayBePassed := l.limit.throttle != nil || l.n > 1 || l.refusal.applies() || l.priority < highest
			b.moveSubqueue(l, line, full && mayBePassed, now)
		}
	}
	d.count()
}

func (b *storedBacklog) moveSubqueue(l *subqueue, line *backlogLine, blocks bool, now time.Time) {
	x := l.head // becomes the oldest run that is not in the store
	for x != nil && b.isLeasedFromItsLine(x) {
		x = x.next
	}
	w := backlog.Waiting{
		Refused: l.refusal.applies(), NextStart: l.refusal.until.Sub(now), Blocks: blocks, OthersWait: b.index.OthersWait(line.partition, b.room()),
	}
	keyWaits := l.refusal.byKey && max(w.NextStart, now.Sub(l.refusal.since)) > backlog.Grace
	if keyWaits && w.OthersWait {
		b.pause(line, backlog.Wait{Until: l.refusal.until}, now)
		return
	}
	if x == nil || !b.accepts() {
		return
	}
	w.Age = x.deliveries[0].age()
	w.Slow = b.workersAreSlow(now) || b.limitIsSlow(l)
	w.Ordered = b.pool.records.fleetState.Load().Shared && b.pool.runsInOrder(x)
	if !w.NeedsStoring() {
		if w.Age < backlog.Grace {
			b.router.workers.alarm.within(b.pool, recheckAfter)
		}
		return
	}
	for x != nil {
		next := x.next
		if !b.isLeasedFromItsLine(x) {
			b.moveTo(line, x)
		}
		x = next
	}
}

func (b *storedBacklog) workersAreSlow(now time.Time) bool {
	slots := int(b.pool.size.Load()) * b.pool.workerSlots()
	allBusy := b.router.ledger.count[assigned] >= slots
	stalled := allBusy && b.speed.IsStalled(now)
	return stalled || b.speed.IsSlow(slots, 0)
}

// limitIsSlow is false for a single run that may only be waiting for the permits of a new key.
func (b *storedBacklog) limitIsSlow(l *subqueue) bool {
	mayBeNewKey := l.n == 1 && l.refusal.byKey && l.refusal.until.IsZero()
	return l.refusal.applies() && !mayBeNewKey && b.speed.IsSlow(b.router.deferrer.speed(l.subqueueID))
}

// mayOvertake reports whether a waiting run may take turns with the stored jobs of its line, because those start
// as fast as the pool can go. If all new jobs passed through the store too, a busy pool would never catch up.
func (b *storedBacklog) mayOvertake(x *run, line *backlogLine) bool {
	if x.queue.refusal.applies() || b.index.IsPaused(line.partition) || b.workersAreSlow(time.Now()) {
		return false
	}
	return !b.pool.runsInOrder(x) && !b.speed.IsSlow(b.router.deferrer.speed(b.router.workers.fair.idOf(x)))
}

// noteStart is called when a run is given to a worker. b may be nil.
func (b *storedBacklog) noteStart(x *run) {
	if b == nil {
		return
	}
	if b.router.workers.fair != nil {
		b.speed.Started(time.Now())
	}
	if x.lease != nil {
		b.started(x.lease)
	}
}

// noteEnd is called when a worker has returned a run. b may be nil.
func (b *storedBacklog) noteEnd(x *run) {
	if b != nil && x.task.Load() != nil {
		b.speed.Ended(x.ended.Sub(x.began), slotsOf(b.pool))
	}
}

// pause moves all waiting runs of a line to the store, and reads none until their wait is over.
func (b *storedBacklog) pause(line *backlogLine, w backlog.Wait, now time.Time) {
	b.index.Pause(line.partition, w, now)
	b.router.ledger.each(func(x *run) {
		switch {
		case x.stage != waiting || x.isOutOfTurn():
		case x.lease.isFrom(line):
			b.putBack(x)
		default:
			b.joinLine(x)
		}
	})
}

// takeRefused makes a run wait in the store if its worker has found that it cannot start, and reports whether it
// did. b may be nil.
func (b *storedBacklog) takeRefused(x *run) bool {
	w := x.verdict.wait
	if x.refunded {
		b.retrySoon(b.pool.limitLine(x))
	}
	if w == nil || len(x.deliveries) == 0 {
		return false
	}
	if x.isOutOfTurn() {
		b.sync.next.notEnded = append(b.sync.next.notEnded, x.lease.Key)
		b.putBack(x)
		return true
	}
	line := b.pool.limitLine(x)
	if w.Unique {
		line = x.unique
		b.pool.uniqueWaits.Store(true)
	}
	mayStore := line != nil && b.accepts()
	if !mayStore && !x.lease.isFrom(line) {
		return false
	}
	b.moveTo(line, x)
	b.pause(line, *w, time.Now())
	return true
}

// retrySoon ends the pause of a line after a moment. The refusal that begins it may still be on its way.
func (b *storedBacklog) retrySoon(line *backlogLine) {
	if line != nil {
		time.AfterFunc(pollEvery, func() { b.router.tell(&backlogDue{line.partition}) })
	}
}

// finished lets the jobs continue that have waited for x, which has just been acked. b may be nil.
func (b *storedBacklog) finished(x *run) {
	if b == nil || b.index.Empty() || x.verdict.reason == reasonTurn || x.state.Load() != stateDone {
		return
	}
	m := x.task.Load()
	unique := x.unique
	if unique == nil && b.pool.uniqueWaits.Load() {
		if r := x.record.Load(); m != nil && r != nil && r.key != "" {
			unique = b.pool.newLine(0, durable.LimitUnique+m.Name, r.key)
		}
	}
	for _, line := range []*backlogLine{unique, b.pool.limitLine(x)} {
		if line != nil {
			b.index.Finished(line.partition, m == nil)
		}
	}
	b.startSync(time.Now())
}

// room returns how many jobs of one limit and priority the pool may lease.
func (b *storedBacklog) room() int { return b.pool.limits.Load().high }

// storedCopy builds the message that waits in the store. It is that of a deferral, without a due time.
func storedCopy(d *broker.Delivery, p *pool, v *verdict) *broker.Publication {
	c := nextAttempt(d, p, v, time.Now())
	c.Expiration = ""
	if why, dropped := d.Headers[broker.HeaderDropped]; dropped { // it must still become a dead letter
		c.Headers[broker.HeaderDropped] = why
	}
	return c
}
