package engine

import (
	"errors"
	"slices"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/queueargs"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/routing"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// DeclareQueue declares a queue or, if passive is true, only checks that it exists. For a new durable
// queue, it waits until the declaration is on disk.
func (tp *topology) DeclareQueue(o *Owner, spec QueueSpec, passive bool) (QueueOK, error) {
	spec.Name = routing.CleanName(spec.Name)
	if isDirectReplyTo(spec.Name) {
		return tp.declareReplies(spec.Name)
	}
	if passive {
		q, err := tp.queueFor(o, spec.Name)
		if err != nil {
			return QueueOK{}, err
		}
		return q.declareOK()
	}
	if err := nameQueue(&spec); err != nil {
		return QueueOK{}, err
	}
	for {
		if err := tp.awaitDeletion(spec.Name); err != nil {
			return QueueOK{}, storeError("cannot declare "+routing.QueueText(spec.Name), err)
		}
		q, wait, err := tp.declareQueue(o, spec)
		if errors.Is(err, errDeleting) {
			continue
		}
		if err == nil {
			err = tp.awaitJournal(wait, func() { tp.rollBackQueue(q) })
		}
		if err != nil {
			return QueueOK{}, err
		}
		if ok, err := q.declareOK(); err == nil {
			return ok, nil // on an error, the queue was deleted meanwhile: declare it again
		}
	}
}

// nameQueue validates the queue's name, or generates one if the name is empty.
func nameQueue(spec *QueueSpec) error {
	if spec.Name != "" {
		return routing.ReservedName("queue", spec.Name)
	}
	if err := queueargs.ServerNamed(spec.Args); err != nil {
		return err
	}
	spec.Name = randomName(generatedPrefix)
	return nil
}

// errDeleting means that the journal still needs the key of a deleted queue with the same name.
var errDeleting = errors.New("engine: the queue is being deleted")

const generatedPrefix = "amq.gen-"

func (tp *topology) declareQueue(o *Owner, spec QueueSpec) (*Queue, *journalWrite, error) {
	tp.mu.Lock()
	defer tp.mu.Unlock()
	d := queueargs.Declaration{
		Name: spec.Name, Durable: spec.Durable, Exclusive: spec.Exclusive, AutoDelete: spec.AutoDelete, Args: spec.Args,
	}
	table := loadTable(&tp.table)
	if q, ok := table.Queue(spec.Name); ok {
		if !q.isDeleted() {
			if err := queueargs.Equivalent(q.declaration(), d, q.owner == o); err != nil || tp.journal.unsaved[queueKey(q.name)] == nil {
				return q, nil, err
			}
			wait := &journalWrite{what: "cannot declare " + routing.QueueText(q.name)}
			tp.journal.putQueue(q, wait)
			return q, wait, nil
		}
		tp.unregisterQueueLocked(q)
		table = loadTable(&tp.table)
	}
	_, deleting := tp.deleting.Load(spec.Name)
	switch limit := tp.e.options.Limits.Queues; {
	case deleting:
		return nil, nil, errDeleting
	case tp.e.closed.Load():
		return nil, nil, ErrClosed
	case limit >= 0 && table.QueueCount() >= limit:
		return nil, nil, errorf(wire.CodePreconditionFailed,
			"cannot declare queue '%s': queue limit in vhost '/' (%d) is reached", spec.Name, limit)
	}
	if x, ok := table.Lookup(d.Name); ok {
		d = d.ForMagne(x)
	}
	policy, err := queueargs.Declare(d)
	if err != nil {
		return nil, nil, err
	}
	q := newQueue(tp.e, tp.nextID, d.Stored(), settingsOf(policy))
	wait := &journalWrite{what: "cannot declare " + routing.QueueText(q.name)}
	if q.durable {
		tp.journal.putQueue(q, wait)
	}
	if wait.failed() {
		return nil, nil, wait.await()
	}
	if spec.Exclusive {
		q.owner = o
		if !o.add(q) {
			return nil, nil, ErrClosed
		}
	}
	tp.nextID += uint32(len(q.byPriority))
	tp.indexQueue(q)
	tp.table.Store(table.AddQueue(q.name, q, q.durable))
	return q, wait, nil
}

// rollBackQueue removes a new queue whose declaration could not be written to the journal. That is
// safe because no client has been told that the queue exists. The caller must hold tp.mu.
func (tp *topology) rollBackQueue(q *Queue) {
	q.mu.Lock()
	q.markDeleted()
	q.mu.Unlock()
	tp.unregisterQueueLocked(q)
	delete(tp.journal.unsaved, queueKey(q.name)) // needed even if the queue was unregistered before
}

// indexQueue adds a durable queue to tp.byStoreID, so that the store can look up its messages.
func (tp *topology) indexQueue(q *Queue) {
	if !q.durable || tp.e.options.Dir == "" {
		return
	}
	for i := range q.byPriority {
		tp.byStoreID.Store(q.byPriority[i].id, queueRef{q, &q.byPriority[i]})
	}
}

// CancelConsumers cancels all consumers of a queue, as deleting the queue would, and returns their
// number. Tests use it to inject a fault.
func (e *Engine) CancelConsumers(queue string) int {
	q, ok := loadTable(&e.table).Queue(queue)
	if !ok {
		return 0
	}
	q.mu.Lock()
	defer q.unlock()
	consumers := slices.Clone(q.consumers.all)
	for len(q.consumers.all) > 0 {
		q.consumers.remove(q.consumers.all[0])
	}
	for _, c := range consumers {
		c.ch.cancelled(c)
	}
	q.touch(q.e.now())
	return len(consumers)
}

// queueFor returns the named queue. It fails if the queue does not exist or is exclusive to another
// owner.
func (tp *topology) queueFor(o *Owner, name string) (*Queue, error) {
	q, ok := loadTable(&tp.table).Queue(name)
	if !ok {
		return nil, routing.NoQueue(name)
	}
	return q, q.checkOwner(o)
}
