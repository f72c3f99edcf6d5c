package actors

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/magne-actors/magne-actors/actors/internal/redelivery"
)

// ledger holds the runs that are not settled. A run may be settled only if remove returns true, which
// it does once for each run. Only the router changes the ledger; inspections may read the runs.
//
// Each run has an index that is reused afterwards, so adding and removing need no hashing apart from
// the keys map. The ledger grows in chunks that never move, so that readers need no lock.
type ledger struct {
	chunks atomic.Pointer[[]*chunk]
	used   int                 // number of indexes that have ever been used
	free   []int               // used indexes that are free again
	count  [publishing + 1]int // number of runs in each location
	keys   map[redelivery.Key]*run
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
		x.index = l.free[n-1]
		l.free = l.free[:n-1]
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
	return x.location != unknown && x.index < l.used && l.at(x.index).Load() == x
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

// replace puts fresh in the place of old, which must be in the ledger and have the same key if fresh has one.
func (l *ledger) replace(old, fresh *run) {
	if fresh.key.ID != "" {
		l.keys[fresh.key] = fresh
	}
	l.move(old, unknown)
	l.move(fresh, waiting)
	fresh.index = old.index
	l.at(old.index).Store(fresh)
}

// move changes the location of x, which must be in the ledger.
func (l *ledger) move(x *run, to location) {
	l.count[x.location]--
	l.count[to]++
	x.location = to
}

func (l *ledger) len() int { return l.used - len(l.free) }

// each calls visit for every run in the ledger. visit may remove or replace that run.
func (l *ledger) each(visit func(*run)) {
	l.inspect(func(x *run) {
		if x.location != unknown {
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
	refusal    throttleRefusal
}

func (l *waitQueue) push(x *run) {
	x.queue = l
	x.prev = l.tail
	x.next = nil
	if l.tail != nil {
		l.tail.next = x
	} else {
		l.head = x
	}
	l.tail = x
	l.n++
}

// insertInOrder inserts a run that a worker has returned, ahead of all runs that arrived after it. It has
// to search, because workers return runs in any order.
func (l *waitQueue) insertInOrder(x *run) {
	next := l.head
	for next != nil && next.precedes(x) {
		next = next.next
	}
	l.insertBefore(x, next)
}

// precedes compares the arrivals of two runs. run.arrived is 0 in a pool without records, so their numbers decide.
// A job from the store keeps the time of its first arrival.
func (x *run) precedes(y *run) bool {
	return cmp.Or(cmp.Compare(x.arrived, y.arrived), cmp.Compare(x.number, y.number)) < 0
}

// insertBefore appends x if next is nil.
func (l *waitQueue) insertBefore(x, next *run) {
	if next == nil {
		l.push(x)
		return
	}
	x.queue = l
	x.prev = next.prev
	x.next = next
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
	x.queue = nil
	x.prev = nil
	x.next = nil
	l.n--
}

// each calls yield for the runs from the first to the last, and stops with false if yield returns false.
func (l *waitQueue) each(yield func(*run) bool) bool {
	for x := l.head; x != nil; x = x.next {
		if !yield(x) {
			return false
		}
	}
	return true
}
