package actors

import (
	"container/list"
	"slices"
)

// fairQueue holds the waiting runs of a pool with priorities, fair queuing or a throttle. The highest
// priority goes first, and within a priority the keys are served round-robin. Only the router uses
// it.
type fairQueue struct {
	rounds    []list.List // a list of *subqueue for each priority, with the next to be served in front
	subqueues map[subqueueID]*subqueue
}

// subqueue holds the waiting runs of one key at one priority.
type subqueue struct {
	waitQueue
	subqueueID
	place *list.Element // its element in fairQueue.rounds
}

type subqueueID struct {
	priority uint8
	key      string
}

// newFairQueue returns nil for a pool that starts its runs in order of arrival.
func newFairQueue(p *Pool) *fairQueue {
	most := p.Queue.MaxPriority()
	if most == 0 && p.Fair == "" && p.Throttle == "" {
		return nil
	}
	return &fairQueue{rounds: make([]list.List, int(most)+1), subqueues: map[subqueueID]*subqueue{}}
}

// idOf returns the id of the subqueue for x. As on the broker, a priority above the maximum counts as
// the maximum.
func (t *fairQueue) idOf(x *run) subqueueID {
	return subqueueID{min(x.message.Priority, uint8(len(t.rounds)-1)), x.fairKey}
}

// queueFor returns the wait queue for x, and creates it if necessary.
func (t *fairQueue) queueFor(x *run) *waitQueue {
	id := t.idOf(x)
	l := t.subqueues[id]
	if l == nil {
		l = &subqueue{subqueueID: id}
		t.subqueues[id] = l
		l.place = t.rounds[id.priority].PushBack(l)
	}
	return &l.waitQueue
}

// all yields the non-empty subqueues in the order in which they are to be served.
func (t *fairQueue) all(yield func(*subqueue) bool) {
	for priority := range slices.Backward(t.rounds) {
		round := &t.rounds[priority]
		for e := round.Front(); e != nil; {
			l := e.Value.(*subqueue)
			if e = e.Next(); l.n == 0 { // runs leave a subqueue without notice, so empty ones are removed here
				round.Remove(l.place)
				delete(t.subqueues, l.subqueueID)
			} else if !yield(l) {
				return
			}
		}
	}
}

// take removes and returns the first run of l, and moves l to the end of its round.
func (t *fairQueue) take(l *subqueue) *run {
	t.rounds[l.priority].MoveToBack(l.place)
	return l.pop()
}

// toDefer returns the subqueue whose last run is to be deferred first: the longest one of the lowest
// priority, or nil if nothing waits. outranked reports whether runs of a higher priority wait.
func (t *fairQueue) toDefer() (longest *subqueue, outranked bool) {
	for l := range t.all {
		switch {
		case longest != nil && l.priority < longest.priority:
			longest, outranked = l, true
		case longest == nil || l.n > longest.n:
			longest = l
		}
	}
	return longest, outranked
}
