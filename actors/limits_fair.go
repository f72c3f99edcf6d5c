package actors

import (
	"container/list"
	"slices"
	"time"
)

// fairQueue holds the waiting runs of a pool with priorities, fair queuing or a throttle. The highest
// priority goes first, and within a priority the keys are served round-robin. Only the router uses
// it.
type fairQueue struct {
	rounds    []list.List // a list of *subqueue for each priority, with the next to be served in front
	subqueues map[subqueueID]*subqueue
	keyed     bool // the pool has Pool.Fair
	split     bool // it also has throttles of single tasks, so a key may have several subqueues
}

// subqueue holds the waiting runs of one key at one priority.
type subqueue struct {
	waitQueue
	subqueueID
	place   *list.Element // its element in fairQueue.rounds
	keyRuns int           // the runs in all subqueues of its key and priority; set by toDefer

	blocksSince time.Time // when its runs first filled the pool, or zero
}

type subqueueID struct {
	priority uint8
	key      string
	limit    limitScope // zero unless the task of the runs has a throttle

	outOfTurn bool // see lease
}

// wholeKey returns the id that stands for all subqueues of the same key and priority.
func (id subqueueID) wholeKey() subqueueID { return subqueueID{priority: id.priority, key: id.key} }

// isLimited reports whether the throttle of their task holds the runs back. l must not be empty.
func (l *subqueue) isLimited() bool { return l.head.limit != nil && l.head.limit.refused }

// isLongerThan compares the numbers of runs of the two keys, and then the subqueues themselves.
func (l *subqueue) isLongerThan(other *subqueue) bool {
	if l.keyRuns != other.keyRuns {
		return l.keyRuns > other.keyRuns
	}
	return l.n > other.n
}

// needsFairQueue returns false for a pool that starts its runs in order of arrival. Such a pool gets a
// fair queue later if one of its tasks has a throttle.
func (p *Pool) needsFairQueue() bool {
	return p.Queue.MaxPriority() > 0 || p.Fair != "" || p.Throttle != "" || p.hasGroupLimit()
}

func newFairQueue(p *Pool) *fairQueue {
	return &fairQueue{rounds: make([]list.List, int(p.Queue.MaxPriority())+1), subqueues: map[subqueueID]*subqueue{}, keyed: p.Fair != ""}
}

// idOf returns the id of the subqueue for x. As on the broker, a priority above the maximum counts as
// the maximum.
func (t *fairQueue) idOf(x *run) subqueueID {
	id := subqueueID{priority: min(x.message.Priority, uint8(len(t.rounds)-1)), key: x.fairKey}
	if x.limit != nil {
		id.limit = x.limit.limitScope
	}
	id.outOfTurn = x.isOutOfTurn()
	return id
}

// isKeyed reports whether the runs of a subqueue take turns with those of other keys.
func (t *fairQueue) isKeyed(id subqueueID) bool { return t.keyed || id.limit.key != "" }

// queueFor returns the wait queue for x, and creates it if necessary.
func (t *fairQueue) queueFor(x *run) *waitQueue {
	id := t.idOf(x)
	l := t.subqueues[id]
	if l == nil {
		l = &subqueue{subqueueID: id}
		t.subqueues[id] = l
		if t.keyed && x.limit != nil {
			t.split = true
		}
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
			e = e.Next()
			if l.n == 0 { // runs leave a subqueue without notice, so empty ones are removed here
				round.Remove(l.place)
				delete(t.subqueues, l.subqueueID)
			} else if !yield(l) {
				return
			}
		}
	}
}

// take removes and returns the first run of l, and moves the subqueues of its key to the end of their
// round, with l last.
func (t *fairQueue) take(l *subqueue) *run {
	round := &t.rounds[l.priority]
	if t.split {
		e := round.Front()
		for range round.Len() {
			next := e.Next()
			if e.Value.(*subqueue).key == l.key {
				round.MoveToBack(e)
			}
			e = next
		}
	}
	round.MoveToBack(l.place)
	if !t.keyed && l.limit.key != "" {
		t.promoteOtherTask(round, l)
	}
	return l.pop()
}

// promoteOtherTask gives the next turn to a task other than that of l. A task with many keys would otherwise get a
// turn for each of them.
func (t *fairQueue) promoteOtherTask(round *list.List, l *subqueue) {
	for e := round.Front(); e != nil; e = e.Next() {
		if other := e.Value.(*subqueue); other.limit.throttle != l.limit.throttle && other.n > 0 && !other.isLimited() {
			round.MoveToFront(e)
			return
		}
	}
}

// toDefer returns the subqueue whose last run is to be deferred first: the longest one of the key with
// the most runs at the lowest priority, or nil if nothing waits. outranked reports whether runs of a
// higher priority wait.
func (t *fairQueue) toDefer() (longest *subqueue, outranked bool) {
	byKey := t.runsByKey()
	for l := range t.all {
		l.keyRuns = max(l.n, byKey[l.wholeKey()])
		switch {
		case !t.keyed && l.limit.throttle == nil: // without fair queuing, tasks without a limit keep their order
		case longest != nil && l.priority < longest.priority:
			longest = l
			outranked = true
		case longest == nil || l.isLongerThan(longest):
			longest = l
		}
	}
	return longest, outranked
}

// runsByKey returns the number of runs of each key and priority, or nil if each has only one subqueue.
func (t *fairQueue) runsByKey() map[subqueueID]int {
	if !t.split {
		return nil
	}
	all := map[subqueueID]int{}
	for l := range t.all {
		all[l.wholeKey()] += l.n
	}
	return all
}

// startFairQueue moves the waiting runs to a new fair queue.
func (lm *limiter) startFairQueue() {
	lm.fair = newFairQueue(&lm.pool.Pool)
	for lm.workers.waiting.n > 0 {
		x := lm.workers.waiting.pop()
		lm.fair.queueFor(x).push(x)
	}
}

// assignFair assigns the first run in the fair queue that the throttle lets start, and reports
// whether it assigned one.
func (lm *limiter) assignFair() bool {
	throttled := 0
	for l := range lm.fair.all {
		if !lm.hasNext(&l.waitQueue) {
			continue
		}
		i, ok := lm.workers.mailboxes.Acquire(lm.workers.maxQueued(l.head))
		if !ok {
			break // later runs could wait at a worker, but no slot would then become free for this one
		}
		if lm.enter(&l.waitQueue) {
			lm.workers.quarantine.Assigned()
			lm.workers.assign(lm.fair.take(l), i)
			return true
		}
		lm.workers.mailboxes.Release(i)
		throttled += l.n
	}
	lm.pool.limits.throttle.waiting.Store(int64(throttled + lm.held.len()))
	lm.countLimited()
	lm.pool.limits.throttle.fit(lm.begun())
	return false
}
