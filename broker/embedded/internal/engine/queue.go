package engine

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/queueargs"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/routing"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// Queue is an AMQP queue. Lock order: queues are locked before channels, and several queues in
// ascending order of id.
type Queue struct {
	id         uint32 // store id of priority 0; higher priorities use the following ids
	name       string
	owner      *Owner // nil unless the queue is exclusive
	durable    bool
	autoDelete bool
	args       wire.Table
	settings   settings

	mu      sync.Mutex
	deleted bool
	contents
	consumers consumerSet
	dead      deadLetters

	hasExpiry   bool  // the queue has x-expires, or has held a message with a TTL
	idleSince   int64 // when the queue was last used, in Unix microseconds
	timer       expiryTimer
	deleteTimer expiryTimer // see autoDeleteIfUnused
	outOfOrder  expiryIndex

	reader     store.Reader
	record     *store.Record // the message most recently read from disk
	unreadable unreadableSet

	afterLeaving func() // completes the deletion of the queue; see deleteStored
}

func newQueue(e *Engine, id uint32, d queueargs.Declaration, set settings) *Queue {
	q := &Queue{
		id: id, name: d.Name, durable: d.Durable, autoDelete: d.AutoDelete, args: d.Args,
		settings: set, contents: contents{e: e, byPriority: make([]priorityQueue, set.priorities)},
	}
	for i := range q.byPriority {
		q.byPriority[i].id = id + uint32(i)
		q.byPriority[i].next = 1
	}
	q.dead = deadLetters{q: q, room: sync.Cond{L: &q.mu}}
	q.consumers.single = set.single
	q.hasExpiry = set.expires > 0
	q.idleSince = e.now()
	return q
}

// arrival is a message that is being added to its queues.
type arrival struct {
	msg      *message
	keep     bool // cache the message in memory even if it is on disk
	priority uint8
	ttl      int64 // the message's own TTL in microseconds; -1 if it has none
	now      int64
	late     int64 // its TTL began this many microseconds before now; see lateness
}

// push adds a message to the queue and delivers ready messages to consumers. A message with a TTL of
// 0 expires unless a consumer takes it immediately.
func (q *Queue) push(a *arrival, loc store.Loc) {
	ent := entry{loc: loc, size: uint32(len(a.msg.body)), expires: q.expiry(a)}
	if a.keep || loc.IsZero() {
		ent.msg = a.msg
	}
	q.hasExpiry = q.hasExpiry || ent.expires != 0
	pq := q.forPriority(a.priority)
	q.countAdded(&ent)
	seq := pq.add(ent)
	q.indexExpiry(pq, seq, ent.expires)
	q.dispatch(a.now, justPublished{pq, seq, a.msg})
	q.trim(a.now)
}

func (q *Queue) delete(ifUnused, ifEmpty bool) (int, error) {
	q.mu.Lock()
	defer q.unlock()
	switch {
	case q.deleted:
		return 0, nil
	case ifEmpty && (q.waiting() > 0 || q.settings.quorum && q.unacked > 0): // RabbitMQ's classic queues ignore unacked messages
		return 0, errorf(wire.CodePreconditionFailed, "%s not empty", routing.QueueText(q.name))
	case ifUnused && q.consumerCount() > 0:
		return 0, errorf(wire.CodePreconditionFailed, "%s in use", routing.QueueText(q.name))
	case q.keepsOriginals():
		return 0, errorf(wire.CodeResourceError, "cannot delete %s: it keeps the only stored copies of messages that could not be "+
			"written to their next queue (%s); try again when they have been written or finished", routing.QueueText(q.name),
			cmp.Or(q.e.pressure.only(diskCauses), lowDisk))
	}
	n := q.waiting()
	q.markDeleted()
	return n, nil
}

// markDeleted marks the queue as deleted, drops its messages and cancels its consumers. After
// releasing the queue's lock, the caller must remove the queue from the topology with
// unregisterQueue.
func (q *Queue) markDeleted() {
	if q.deleted {
		return
	}
	q.deleted = true
	q.timer.stop()
	q.deleteTimer.stop()
	q.dropUnreadable()
	q.clear()
	consumers := q.consumers.all
	q.consumers = consumerSet{}
	// RabbitMQ cancels the consumers in the order of their tags.
	slices.SortFunc(consumers, func(a, b *consumer) int { return strings.Compare(a.tag, b.tag) })
	for _, c := range consumers {
		c.removed = true
		c.ch.cancelled(c)
	}
}

func (q *Queue) checkOwner(o *Owner) error {
	if isDirectReplyTo(q.name) {
		return routing.NoQueue(q.name)
	}
	if q.owner != nil && q.owner != o {
		return queueargs.Locked(q.name)
	}
	return nil
}

func (q *Queue) isDeleted() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.deleted
}

// declareOK returns the reply to queue.declare. The declaration counts as a use of the queue for
// x-expires. It also cancels a postponed auto-delete, which would delete the messages that the client sends next.
func (q *Queue) declareOK() (QueueOK, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.deleted {
		return QueueOK{}, routing.NoQueue(q.name)
	}
	q.touch(q.e.now())
	q.deleteTimer.stop()
	return QueueOK{Name: q.name, Messages: q.waiting(), Consumers: q.consumerCount()}, nil
}

func (q *Queue) consumerCount() int { return len(q.consumers.all) + q.heldByGet() }

// heldByGet returns the number of unacked messages of a quorum queue that no current consumer holds,
// such as those fetched with Get. RabbitMQ counts each of them as a consumer.
func (q *Queue) heldByGet() int {
	if !q.settings.quorum {
		return 0
	}
	n := q.unacked - len(q.unreadable.messages)
	for _, c := range q.consumers.all {
		n -= c.unacked
	}
	return n
}

func (q *Queue) declaration() queueargs.Declaration {
	return queueargs.Declaration{Name: q.name, Durable: q.durable, Exclusive: q.owner != nil, AutoDelete: q.autoDelete, Args: q.args}
}

func (q *Queue) typeName() string {
	if q.settings.quorum {
		return queueargs.Quorum
	}
	return queueargs.Classic
}
