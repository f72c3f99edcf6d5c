package engine

import (
	"context"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/routing"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
)

// DeleteQueue deletes a queue and returns the number of ready messages that it held. As in RabbitMQ,
// deleting a queue that does not exist succeeds. For a durable queue, it waits until the deletion is on disk.
func (tp *topology) DeleteQueue(o *Owner, name string, ifUnused, ifEmpty bool) (int, error) {
	name = routing.CleanName(name)
	what := "cannot delete " + routing.QueueText(name)
	q, ok := loadTable(&tp.table).Queue(name)
	if !ok { // an earlier deletion may not be on disk yet
		err := tp.awaitDeletion(name)
		if err == nil && tp.e.pressure.has(diskCauses) {
			err = tp.e.store.AwaitRemovals()
		}
		return 0, storeError(what, err)
	}
	if err := q.checkOwner(o); err != nil {
		return 0, err
	}
	q.awaitWritableDeadLetters()
	n, err := q.delete(ifUnused, ifEmpty)
	if err != nil {
		return 0, err
	}
	wait := tp.unregisterQueue(q)
	if err := tp.awaitDeletion(name); err != nil {
		return 0, storeError(what, err)
	}
	return n, wait.await()
}

// Purge drops the ready messages of a queue and returns their number. For a durable queue, it waits until that
// is on disk.
func (e *Engine) Purge(o *Owner, name string) (int, error) {
	q, err := e.queueFor(o, name)
	if err != nil {
		return 0, err
	}
	n, err := q.purgeAll()
	if err != nil || !q.durable || e.store == nil {
		return n, err
	}
	// Even if n is 0, because an earlier purge may not be on disk yet.
	return n, storeError("cannot store the purge of "+routing.QueueText(q.name)+", so a restart can undo it", e.store.AwaitRemovals())
}

func (q *Queue) purgeAll() (int, error) {
	q.mu.Lock()
	defer q.unlock()
	if q.deleted {
		return 0, routing.NoQueue(q.name)
	}
	n := q.dropUnreadable() + q.purge()
	q.process(q.e.now()) // a queue that was paused has no expiry timer
	return n, nil
}

// keepsOriginals reports whether the queue has the only stored copies of dead letters that cannot be written now. Its
// deletion could not be stored, and until then nobody could declare its name again.
func (q *Queue) keepsOriginals() bool {
	if q.leaving == 0 || !q.durable || q.e.store == nil {
		return false
	}
	return q.e.pressure.has(diskCauses) || q.e.store.WhyUnwritten() != nil
}

// awaitWritableDeadLetters waits for the dead letters that need only their fsync. Otherwise keepsOriginals would count
// them while a message of any other queue waits for space.
func (q *Queue) awaitWritableDeadLetters() {
	if !q.durable || q.e.store == nil || q.e.pressure.has(diskCauses) || q.e.store.WhyUnwritten() == nil {
		return
	}
	q.dead.awaitSent()
	_ = q.e.store.Sync(context.Background()) // after an error, the deletion is refused or fails
}

// autoDeleteIfUnused marks an auto-delete queue without consumers as deleted, and reports whether it has. If the queue
// keeps originals, it tries again later.
func (q *Queue) autoDeleteIfUnused(now int64) bool {
	switch {
	case !q.autoDelete || len(q.consumers.all) > 0 || q.deleted:
		return false
	case q.keepsOriginals():
		q.deleteTimer.set(now, now+store.ProbeInterval.Microseconds(), q.retryAutoDelete)
		return false
	}
	q.markDeleted()
	return true
}

func (q *Queue) retryAutoDelete() {
	q.mu.Lock()
	cancelled := q.deleteTimer.at == 0
	q.deleteTimer.at = 0
	deleted := !cancelled && !q.e.closed.Load() && q.autoDeleteIfUnused(q.e.now())
	q.unlock()
	if deleted {
		q.e.unregisterQueue(q)
	}
}

// unregisterQueue removes a deleted queue from the topology and the journal, unless that has already
// happened.
func (tp *topology) unregisterQueue(q *Queue) *journalWrite {
	tp.mu.Lock()
	defer tp.mu.Unlock()
	return tp.unregisterQueueLocked(q)
}

func (tp *topology) unregisterQueueLocked(q *Queue) *journalWrite {
	wait := &journalWrite{what: "cannot delete " + routing.QueueText(q.name)}
	table := loadTable(&tp.table)
	if now, ok := table.Queue(q.name); !ok || now != q {
		return wait
	}
	table, change := table.DeleteQueue(q.name)
	if q.owner != nil {
		q.owner.remove(q)
	}
	if q.durable && tp.journal.store != nil {
		tp.deleteStored(q, wait)
	}
	tp.table.Store(table)
	tp.journalRemovals(change, wait)
	return wait
}

// deleteStored deletes a queue from the journal. While dead letters are leaving the queue, their originals are the
// only stored copies, so the deletion is postponed until the last one has been removed.
func (tp *topology) deleteStored(q *Queue, wait *journalWrite) {
	delete(tp.journal.unsaved, queueKey(q.name))
	wait.pending.Add(1)
	q.mu.Lock()
	defer q.mu.Unlock()
	tp.deleting.Store(q.name, q)
	q.afterLeaving = func() {
		for i := range q.byPriority {
			tp.byStoreID.Delete(q.byPriority[i].id)
		}
		if err := tp.journal.store.DeleteMeta(queueKey(q.name), wait); err != nil {
			wait.Stored(err)
		}
		tp.deleting.Delete(q.name)
	}
	if q.leaving == 0 {
		q.afterLeaving()
	}
}

// left notes that the dead-lettering of an entry has ended.
func (q *Queue) left() {
	q.leaving--
	if q.leaving == 0 && q.afterLeaving != nil {
		q.afterLeaving()
	}
}

// awaitDeletion waits until a postponed deletion of the named queue, if there is one, has been passed to the store.
// It fails if the queue's dead letters cannot be written. The caller must not hold tp.mu.
func (tp *topology) awaitDeletion(name string) error {
	for {
		v, ok := tp.deleting.Load(name)
		if !ok {
			return nil
		}
		v.(*Queue).dead.awaitSent()
		if err := tp.e.store.Sync(context.Background()); err != nil {
			return err
		}
		if now, _ := tp.deleting.Load(name); now != v {
			continue
		}
		if tp.e.closed.Load() {
			return store.ErrClosed
		}
		if err := tp.e.store.WhyUnwritten(); err != nil {
			return err
		}
	}
}
