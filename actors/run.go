package actors

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/credit"
	"github.com/magne-actors/magne-actors/actors/internal/redelivery"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/task"
)

// delivery identifies one delivery of a message on one consumer. It is the unit that is acked or
// requeued.
type delivery struct {
	from    *subscription
	tag     uint64
	arrived time.Duration // measured from from.opened
}

// age returns how long the delivery has been unsettled.
func (d delivery) age() time.Duration { return time.Since(d.from.opened) - d.arrived }

// lost reports whether the delivery's consumer has died. The broker then redelivers the message,
// possibly to this instance.
func (d delivery) lost() bool { return isDone(d.from.consumer.Done()) }

// subscription holds what the deliveries of one consumer have in common.
type subscription struct {
	consumer   broker.Consumer // the only consumer on which the deliveries may be settled
	generation *generation     // generation of the router that receives the deliveries
	opened     time.Time
	isolated   atomic.Bool // the consumer was cancelled because it has deliveries near the ack timeout

	// Owned by the router.
	open    int  // deliveries that are neither settled nor lost
	retired bool // the consumer is to be closed when open is 0
}

// generation holds what lasts for one incarnation of a router: the count of its deliveries in flight,
// and the parent context of its tasks.
type generation struct {
	pool      *pool
	watermark *credit.Watermark
	ctx       context.Context
}

// The states of a run. The goroutine that moves a run out of stateQueued decides whether the task
// runs. The one that moves it out of stateRunning decides the outcome.
const (
	stateQueued    uint32 = iota // no worker has begun it
	stateRunning                 // its handler runs
	stateEnding                  // its handler has returned; verdict is being set
	stateDone                    // verdict is set
	stateRevoked                 // taken back before it ran
	stateAbandoned               // still running, but no longer waited for
	stateOver                    // it has ended after it was abandoned
)

// run is the task of one message, run once. It settles the delivery that it was made for,
// and those of the same message that came later. One without a delivery goes on although
// the broker has given its message to somebody else: it may come again.
type run struct {
	message    *broker.Delivery // as it came first
	generation *generation      // of the router that it came to
	fairKey    string           // its key by Pool.Fair
	state      atomic.Uint32

	// Written by the goroutine of the task, before task is set: then anybody may read them.
	task  atomic.Pointer[task.Message] // nil: it is not decoded
	began time.Time
	waits atomic.Bool // for its process. The slot sets began again and then clears this

	// Written by the goroutine of the task, before state is done; the router's from then on.
	context taskContext
	verdict verdict
	ended   time.Time
	sum     uint64 // of the content, if the run has a key

	// Written by the router before the task begins.
	number int64          // in the order of arrival
	key    redelivery.Key // what later deliveries of the same run are known by, if at all
	deaths int            // worker processes that have died under the task
	summed bool           // sum is there already
	alone  bool           // its worker has nothing else
	worker int

	suspicion suspicion // of being a poison message; set by ledger.suspect

	// Owned by the router.
	stage      stage
	index      int // in the ledger
	deliveries []delivery
	first      [1]delivery // room for deliveries
	early      bool        // its deliveries were acked before it had ended
	owed       bool        // early, but no delivery could be acked: its message comes again
	orphan     bool        // it is counted as running without a delivery
	warned     bool        // that it is old
	until      time.Time   // when it is abandoned; zero: never
	prev, next *run        // in the line where it waits
	queue      *waitQueue

	// Of the copy that becomes its next attempt or a dead letter; see copies.
	outgoing *broker.Publication
	delayed  bool        // outgoing goes to the ladder of delays
	copied   bool        // the broker has outgoing
	tries    int         // publications of outgoing that failed
	timer    *time.Timer // until it is published
}

// stage is the router's view of a run's progress.
type stage uint8

const (
	unknown    stage = iota // not in the ledger
	waiting                 // waiting for a worker
	assigned                // in a worker's mailbox, queued or running
	onHold                  // waiting in the router for its next attempt
	publishing              // its retry, dead letter, child jobs or reply are being published
)

// newRun creates the run for a delivery.
func newRun(d *broker.Delivery, from *subscription, arrived time.Duration) *run {
	x := &run{message: d, generation: from.generation}
	x.first[0] = delivery{from, d.Tag, arrived}
	x.deliveries = x.first[:]
	if p := from.generation.pool; p.Fair != "" {
		x.fairKey = p.Fair.of(p, d)
	}
	return x
}

// renewed returns a new run that takes over the deliveries of x, which was revoked. x cannot be
// reused, because a worker may still hold it and would start it. The new run gets the current
// generation, because the context of an earlier router has been cancelled.
func (x *run) renewed(today *generation) *run {
	fresh := &run{message: x.message, generation: today, fairKey: x.fairKey, number: x.number, key: x.key, deaths: x.deaths, warned: x.warned, suspicion: x.suspicion}
	fresh.deliveries = append(fresh.first[:0], x.deliveries...)
	x.deliveries = nil
	return fresh
}

// isFrom reports whether x settles a delivery of s.
func (x *run) isFrom(s *subscription) bool {
	return slices.ContainsFunc(x.deliveries, func(d delivery) bool { return d.from == s })
}

// current returns the task's context. Before the task has one, it returns the parent context of the
// router's tasks.
func (x *run) current() context.Context {
	if x.context.base != nil {
		return &x.context
	}
	return x.generation.ctx
}

// ledger holds the runs that are not settled. A run may be settled only if remove returns true, which
// it does once for each run. Only the router changes the ledger; inspections may read the runs.
//
// Each run has an index that is reused afterwards, so adding and removing need no hashing apart from
// the keys map. The ledger grows in chunks that never move, so that readers need no lock.
type ledger struct {
	chunks atomic.Pointer[[]*chunk]
	used   int                 // number of indexes that have ever been used
	free   []int               // used indexes that are free again
	count  [publishing + 1]int // number of runs in each stage
	keys   map[redelivery.Key]*run

	suspects [runAlone + 1][publishing + 1]int // number of runs for each suspicion and stage
}

const chunkSize = 256

type chunk [chunkSize]atomic.Pointer[run]

func newLedger() *ledger {
	l := &ledger{keys: map[redelivery.Key]*run{}}
	l.chunks.Store(new([]*chunk))
	return l
}

func (l *ledger) at(i int) *atomic.Pointer[run] {
	return &(*l.chunks.Load())[i/chunkSize][i%chunkSize]
}

func (l *ledger) add(x *run) {
	if x.key.ID != "" {
		l.keys[x.key] = x
	}
	if n := len(l.free); n > 0 {
		x.index, l.free = l.free[n-1], l.free[:n-1]
	} else {
		x.index = l.used
		l.used++
		if old := *l.chunks.Load(); x.index == len(old)*chunkSize {
			grown := append(slices.Clip(old), new(chunk))
			l.chunks.Store(&grown)
		}
	}
	l.move(x, waiting)
	l.at(x.index).Store(x)
}

// has reports whether x is unsettled, and in this ledger.
func (l *ledger) has(x *run) bool {
	return x.stage != unknown && x.index < l.used && l.at(x.index).Load() == x
}

// remove takes x out of the ledger and reports whether it was there. An abandoned task stays visible
// to inspections until another run reuses its index.
func (l *ledger) remove(x *run) bool {
	if !l.has(x) {
		return false
	}
	if x.key.ID != "" {
		delete(l.keys, x.key)
	}
	x.leave()
	l.move(x, unknown)
	if x.state.Load() != stateAbandoned {
		l.at(x.index).Store(nil)
	}
	l.free = append(l.free, x.index)
	return true
}

// replace puts fresh in the place of old, which must be in the ledger and have the same key.
func (l *ledger) replace(old, fresh *run) {
	if fresh.key.ID != "" {
		l.keys[fresh.key] = fresh
	}
	l.move(old, unknown)
	l.move(fresh, waiting)
	fresh.index = old.index
	l.at(old.index).Store(fresh)
}

// move changes the stage of x, which must be in the ledger.
func (l *ledger) move(x *run, to stage) {
	l.count[x.stage]--
	l.count[to]++
	if x.suspicion != unsuspected {
		l.suspects[x.suspicion][x.stage]--
		l.suspects[x.suspicion][to]++
	}
	x.stage = to
}

// suspect sets the suspicion of x, which has just been added.
func (l *ledger) suspect(x *run, s suspicion) {
	l.move(x, unknown)
	x.suspicion = s
	l.move(x, waiting)
}

func (l *ledger) len() int { return l.used - len(l.free) }

// each calls visit for every run in the ledger. visit may remove or replace that run.
func (l *ledger) each(visit func(*run)) {
	l.inspect(func(x *run) {
		if x.stage != unknown {
			visit(x)
		}
	})
}

// inspect calls visit for every visible run, including abandoned ones. Any goroutine may call it.
func (l *ledger) inspect(visit func(*run)) {
	for _, p := range *l.chunks.Load() {
		for i := range p {
			if x := p[i].Load(); x != nil {
				visit(x)
			}
		}
	}
}

// waitQueue is a linked list of the runs that wait for a worker.
type waitQueue struct {
	head, tail *run
	n          int
}

func (l *waitQueue) push(x *run) {
	x.queue, x.prev, x.next = l, l.tail, nil
	if l.tail != nil {
		l.tail.next = x
	} else {
		l.head = x
	}
	l.tail = x
	l.n++
}

// pushFront inserts a run that a worker has returned, ahead of all runs that arrived after it. It has
// to search, because workers return runs in any order.
func (l *waitQueue) pushFront(x *run) {
	next := l.head
	for next != nil && next.number < x.number {
		next = next.next
	}
	if next == nil {
		l.push(x)
		return
	}
	x.queue, x.prev, x.next = l, next.prev, next
	if next.prev != nil {
		next.prev.next = x
	} else {
		l.head = x
	}
	next.prev = x
	l.n++
}

func (l *waitQueue) pop() *run {
	x := l.head
	x.leave()
	return x
}

// leave removes x from its wait queue, if it is in one.
func (x *run) leave() {
	l := x.queue
	if l == nil {
		return
	}
	if x.prev != nil {
		x.prev.next = x.next
	} else {
		l.head = x.next
	}
	if x.next != nil {
		x.next.prev = x.prev
	} else {
		l.tail = x.prev
	}
	x.queue, x.prev, x.next = nil, nil, nil
	l.n--
}
