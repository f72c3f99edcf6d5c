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

// delivery is a message as a consumer got it once. It is what is settled.
type delivery struct {
	from    *subscription
	tag     uint64
	arrived time.Duration // after the opening of from
}

// age is for how long the delivery has been unsettled.
func (d delivery) age() time.Duration { return time.Since(d.from.opened) - d.arrived }

// lost reports whether the broker has given it to somebody else, perhaps to us again.
func (d delivery) lost() bool { return isDone(d.from.consumer.Done()) }

// subscription is what the deliveries of one consumer have in common.
type subscription struct {
	consumer   broker.Consumer // the only one on which they may be settled
	generation *generation     // of the router that they went to
	opened     time.Time
	isolated   atomic.Bool // it is kept apart because of old deliveries

	// Owned by the router.
	open    int  // deliveries that are neither settled nor lost
	retired bool // the consumer is to be closed when open is 0
}

// generation is what lasts as long as one incarnation of a router: the count of its
// deliveries in flight, and the context of its tasks.
type generation struct {
	pool      *pool
	watermark *credit.Watermark
	ctx       context.Context
}

// The states of a run. Whoever wins the step out of queued decides whether the
// task runs; whoever wins the step out of running decides what became of it.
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
	whose      string           // its key by Pool.Fair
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
	line       *line

	// Of the copy that becomes its next attempt or a dead letter; see copies.
	outgoing *broker.Publication
	delayed  bool        // outgoing goes to the ladder of delays
	copied   bool        // the broker has outgoing
	tries    int         // publications of outgoing that failed
	timer    *time.Timer // until it is published
}

// stage is where the router has a run.
type stage uint8

const (
	unknown    stage = iota // it is not in the ledger
	waiting                 // for a worker
	assigned                // to a worker: queued there, or running
	onHold                  // until its next attempt
	publishing              // its copy is on the way to the broker
)

// newRun is the run that a delivery is for.
func newRun(d *broker.Delivery, from *subscription, arrived time.Duration) *run {
	x := &run{message: d, generation: from.generation}
	x.first[0] = delivery{from, d.Tag, arrived}
	x.deliveries = x.first[:]
	if p := from.generation.pool; p.Fair != "" {
		x.whose = p.Fair.of(p, d)
	}
	return x
}

// renewed is a fresh run of the same deliveries, in place of x, which was revoked: an old
// mailbox or goroutine may still hold x and must not win with it. It is given the generation
// of today, since the context of x has ended if x came to an earlier router.
func (x *run) renewed(today *generation) *run {
	fresh := &run{message: x.message, generation: today, whose: x.whose, number: x.number, key: x.key, deaths: x.deaths, warned: x.warned, suspicion: x.suspicion}
	fresh.deliveries = append(fresh.first[:0], x.deliveries...)
	x.deliveries = nil
	return fresh
}

// isFrom reports whether x settles a delivery of s.
func (x *run) isFrom(s *subscription) bool {
	return slices.ContainsFunc(x.deliveries, func(d delivery) bool { return d.from == s })
}

// current is the context of the task, or of all tasks of its router as long as it has
// none of its own.
func (x *run) current() context.Context {
	if x.context.base != nil {
		return &x.context
	}
	return x.generation.ctx
}

// ledger holds the runs that are not settled. Its remove is the one gate that may settle
// deliveries: it says yes once for each run. Only the router changes it; inspections see
// the runs.
//
// A run has an index, which is free for another one afterwards, so that adding and removing
// cost no hashing but that of the keys. It grows by whole chunks that stay where they are.
type ledger struct {
	chunks atomic.Pointer[[]*chunk]
	used   int                 // indexes that were ever taken
	free   []int               // of those
	count  [publishing + 1]int // of runs by their stage
	keys   map[redelivery.Key]*run

	suspects [runAlone + 1][publishing + 1]int // of runs by their suspicion and stage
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

// remove takes x out and reports whether it was in. A task that was abandoned stays to be
// seen until another run takes its place.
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

// replace puts fresh in the place of old, which must be in and has the same key.
func (l *ledger) replace(old, fresh *run) {
	if fresh.key.ID != "" {
		l.keys[fresh.key] = fresh
	}
	l.move(old, unknown)
	l.move(fresh, waiting)
	fresh.index = old.index
	l.at(old.index).Store(fresh)
}

// move changes the stage of x, which is in.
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

// each calls visit for every run that is in; visit may remove or replace the one it got.
func (l *ledger) each(visit func(*run)) {
	l.see(func(x *run) {
		if x.stage != unknown {
			visit(x)
		}
	})
}

// see calls visit for every run that can be seen, those that were abandoned as well. Any
// goroutine may call it.
func (l *ledger) see(visit func(*run)) {
	for _, p := range *l.chunks.Load() {
		for i := range p {
			if x := p[i].Load(); x != nil {
				visit(x)
			}
		}
	}
}

// line is where runs wait for a worker, in their order.
type line struct {
	head, tail *run
	n          int
}

func (l *line) push(x *run) {
	x.line, x.prev, x.next = l, l.tail, nil
	if l.tail != nil {
		l.tail.next = x
	} else {
		l.head = x
	}
	l.tail = x
	l.n++
}

// pushFront puts x, which has waited its turn already, before all runs that arrived after it.
// Workers return runs in any order.
func (l *line) pushFront(x *run) {
	next := l.head
	for next != nil && next.number < x.number {
		next = next.next
	}
	if next == nil {
		l.push(x)
		return
	}
	x.line, x.prev, x.next = l, next.prev, next
	if next.prev != nil {
		next.prev.next = x
	} else {
		l.head = x
	}
	next.prev = x
	l.n++
}

func (l *line) pop() *run {
	x := l.head
	x.leave()
	return x
}

// leave takes x out of the line that it waits in, if it does.
func (x *run) leave() {
	l := x.line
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
	x.line, x.prev, x.next = nil, nil, nil
	l.n--
}
