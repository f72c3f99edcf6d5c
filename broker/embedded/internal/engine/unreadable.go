package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/deadletter"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/routing"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// This file handles messages that cannot be read from disk. Such a message is set aside and read again
// periodically. The queue pauses until the first retry, so that a short error does not change the order. After
// that it continues with the other messages.

const (
	readRetryInterval = time.Second

	// These bound the work for each retry, because the whole disk may be unreadable.
	maxFailedReads = 64   // failed reads of messages that were set aside
	maxSetAside    = 1024 // further messages that are set aside before the queue pauses again
)

// unreadableSet holds the messages that a queue has set aside. Their state is stateUnacked, but clients see
// them as ready.
type unreadableSet struct {
	messages []unreadableMessage
	since    time.Time // since when messages has not been empty
	err      error     // the error of the last failed read
	added    int       // messages set aside since the last retry
	paused   bool      // nothing is delivered or expires until the next retry
	timer    expiryTimer
}

type unreadableMessage struct {
	pq        *priorityQueue
	seq       uint64
	discarded bool // it is dead-lettered with reason once it can be read
	reason    deadletter.Reason
}

// waiting returns the number of ready messages as clients see it.
func (q *Queue) waiting() int { return q.ready + len(q.unreadable.messages) }

// read loads a message from the store into q.record and reports whether it succeeded.
func (q *Queue) read(ent *entry) bool {
	// ent.loc stays valid while the queue's lock is held: compaction calls index.Moved, which needs
	// that lock, before it deletes a segment.
	var err error
	if q.record, err = q.reader.Read(q.e.store, ent.loc); err != nil {
		q.unreadable.err = err
		q.reader = store.Reader{} // the next attempt must not use the bytes that were read ahead
	}
	return err == nil
}

// setAside takes a ready or unacked message whose read has failed out of the queue's order.
func (q *Queue) setAside(m unreadableMessage) {
	if ent := m.pq.at(m.seq); ent.state() == stateReady {
		q.takeAnywhere(m.pq, m.seq, ent)
	}
	u := &q.unreadable
	u.messages = append(u.messages, m)
	u.added++
	u.paused = u.paused || u.since.IsZero() || u.added >= maxSetAside
	if u.since.IsZero() {
		u.since = time.Now()
		q.e.log.Error("cannot read a message from disk; the read is retried every second", "queue", q.name, "err", u.err)
		q.retryUnreadableIn(readRetryInterval)
	}
	q.publishUnreadable()
}

func (q *Queue) retryUnreadableIn(d time.Duration) {
	now := q.e.now()
	q.unreadable.timer.set(now, now+d.Microseconds(), q.retryUnreadable)
}

// retryUnreadable returns the messages that can be read again to their positions, and resumes the queue.
func (q *Queue) retryUnreadable() {
	q.mu.Lock()
	defer q.unlock()
	u := &q.unreadable
	u.timer.at = 0
	if len(u.messages) == 0 || q.e.closed.Load() {
		return
	}
	began := time.Now()
	rest := u.messages
	u.messages = nil
	var failed []unreadableMessage
	for ; len(rest) > 0 && len(failed) < maxFailedReads; rest = rest[1:] {
		if !q.restoreIfReadable(rest[0]) {
			failed = append(failed, rest[0])
		}
	}
	u.messages = slices.Concat(rest, failed, u.messages)
	u.added = 0
	u.paused = false
	if len(u.messages) == 0 {
		q.e.log.Info("all messages can be read from disk again", "queue", q.name)
		q.resetUnreadable()
	} else {
		// A failing disk can take seconds for each read, during which the queue is locked.
		q.retryUnreadableIn(max(readRetryInterval, 10*time.Since(began)))
		q.publishUnreadable()
	}
	q.process(q.e.now())
}

func (q *Queue) restoreIfReadable(m unreadableMessage) bool {
	ent := m.pq.at(m.seq)
	if ent.msg == nil && !q.read(ent) {
		return false
	}
	if m.discarded {
		q.discard(m.pq, m.seq, ent, m.reason)
	} else {
		q.requeue(m.pq, m.seq, ent)
		q.indexRequeued(m.pq, m.seq, ent)
	}
	return true
}

// dropUnreadable removes the messages that were set aside, and returns their number.
func (q *Queue) dropUnreadable() int {
	messages := q.unreadable.messages
	for _, m := range messages {
		q.finish(m.pq, m.seq, m.pq.at(m.seq), stateGone)
	}
	q.resetUnreadable()
	return len(messages)
}

func (q *Queue) resetUnreadable() {
	q.unreadable.timer.stop()
	q.unreadable = unreadableSet{}
	q.e.withUnreadable.Delete(q)
}

// unreadableError returns an AMQP error if the queue has unreadable messages, and otherwise nil.
func (q *Queue) unreadableError() error {
	if len(q.unreadable.messages) == 0 {
		return nil
	}
	return errorf(wire.CodeInternalError, "Cannot get a message from %s: %v", routing.QueueText(q.name), q.unreadable.err)
}

// Unreadable describes the messages of a queue that cannot be read from disk.
type Unreadable struct {
	Queue    string
	Messages int
	Since    time.Time
	Err      error // the error of the last failed read
}

// Unreadable returns the queues that have unreadable messages, sorted by name.
func (e *Engine) Unreadable() (all []Unreadable) {
	e.withUnreadable.Range(func(_, snapshot any) bool {
		all = append(all, snapshot.(Unreadable))
		return true
	})
	slices.SortFunc(all, func(a, b Unreadable) int { return cmp.Compare(a.Queue, b.Queue) })
	return all
}

// publishUnreadable updates what Engine.Unreadable returns. That must not wait for the queue's lock, which is
// held during reads.
func (q *Queue) publishUnreadable() {
	u := &q.unreadable
	q.e.withUnreadable.Store(q, Unreadable{Queue: q.name, Messages: len(u.messages), Since: u.since, Err: u.err})
}
