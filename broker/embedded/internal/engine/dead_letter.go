package engine

import (
	"slices"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/deadletter"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/routing"
)

const (
	rejected      = deadletter.Rejected
	expired       = deadletter.Expired
	maxLength     = deadletter.MaxLen
	deliveryLimit = deadletter.DeliveryLimit
)

// deadBatch is the maximum number of messages that are taken from a queue for dead-lettering in one
// step. It bounds the memory that dead-lettering needs.
const deadBatch = 256

// deadLetters holds the messages of a queue that are waiting to be published to its dead-letter
// exchange. Only one goroutine sends them at a time, which keeps them in order. It releases the
// queue's lock while it publishes, because it must lock the destination queues.
type deadLetters struct {
	q       *Queue
	waiting []deadLetter
	sending bool
	room    sync.Cond // signalled when waiting shrinks or the sender finishes
}

// deadLetter is a message waiting to be dead-lettered. Its entry stays in the source queue until the
// dead letter has been stored, so a crash cannot lose both.
type deadLetter struct {
	pq      *priorityQueue // nil if the queue was full and never accepted the message
	seq     uint64
	msg     *message
	reason  deadletter.Reason
	expires int64 // see entry.expires

	onDisk      bool
	transferred bool // see original.transferred
}

// discard removes a ready or unacked message from the queue. If the queue has a dead-letter exchange,
// the message is sent there by the next q.unlock, or set aside if it cannot be read. Otherwise it is dropped.
func (q *Queue) discard(pq *priorityQueue, seq uint64, ent *entry, reason deadletter.Reason) {
	to := stateGone
	msg := ent.msg
	if q.dead.hasExchange() {
		if msg == nil {
			if !q.read(ent) {
				q.setAside(unreadableMessage{pq: pq, seq: seq, discarded: true, reason: reason})
				return
			}
			r := q.record
			msg = &message{exchange: r.Exchange, key: r.Key, props: slices.Clone(r.Props), body: slices.Clone(r.Body)}
		}
		to = stateDead
		q.countStored(ent, -1)
		q.leaving++
		q.dead.waiting = append(q.dead.waiting, deadLetter{
			pq: pq, seq: seq, msg: msg, reason: reason, expires: ent.expires, onDisk: ent.onDisk(),
		})
	}
	if ent.state() == stateReady {
		q.take(pq, seq, ent, to)
	} else {
		q.finish(pq, seq, ent, to)
	}
}

// canDiscard reports whether expired and excess messages may be discarded now. If not, sendBatch or
// retryUnreadable continues with them.
func (q *Queue) canDiscard() bool { return !q.dead.full() && !q.unreadable.paused }

// unlock releases the queue's lock and then publishes the waiting dead letters, unless another
// goroutine is already doing so.
func (q *Queue) unlock() {
	mine := q.dead.claimSending()
	q.mu.Unlock()
	if mine {
		q.dead.send()
	}
}

// hasExchange reports whether the queue has a dead-letter exchange and that exchange exists.
func (d *deadLetters) hasExchange() bool {
	if !d.q.settings.deadLetters {
		return false
	}
	_, ok := loadTable(&d.q.e.table).Lookup(d.q.settings.deadExchange)
	return ok
}

// addRejected dead-letters a message that the queue rejected because it was full.
func (d *deadLetters) addRejected(m *message) {
	if d.hasExchange() {
		d.waiting = append(d.waiting, deadLetter{msg: m, reason: maxLength})
	}
}

func (d *deadLetters) full() bool { return len(d.waiting) >= deadBatch }

// waitForRoom blocks while a full batch of dead letters is waiting and another goroutine is sending.
// Publishers call it before they lock any queue. It keeps them from outrunning dead-lettering, which
// would let the queue grow far beyond its length limit.
func (d *deadLetters) waitForRoom() {
	q := d.q
	if !q.settings.deadLetters {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for d.sending && d.full() && !q.deleted && !q.e.closed.Load() {
		d.room.Wait()
	}
}

// awaitSent blocks until nobody is sending dead letters.
func (d *deadLetters) awaitSent() {
	d.q.mu.Lock()
	defer d.q.mu.Unlock()
	for d.sending {
		d.room.Wait()
	}
}

// claimSending reports whether there are dead letters that nobody is sending. If so, the caller
// becomes the sender and must call send.
func (d *deadLetters) claimSending() bool {
	if len(d.waiting) == 0 || d.sending || !d.q.e.addSender() {
		return false
	}
	d.sending = true
	return true
}

// addSender registers a sender of dead letters, so that Close waits for its senders.Done. It reports
// false if the engine is already closed.
func (e *Engine) addSender() bool {
	e.closing.RLock()
	defer e.closing.RUnlock()
	if e.closed.Load() {
		return false
	}
	e.senders.Add(1)
	return true
}

// send publishes one batch of dead letters and leaves any further batches to a new goroutine, so that
// the caller is not kept busy with dead letters caused by others.
func (d *deadLetters) send() {
	if d.sendBatch() {
		// Goroutines: one per queue that sends the remaining dead letters. It ends when none are
		// left, and Close waits for it.
		go func() {
			for d.sendBatch() {
			}
		}()
	}
}

// sendBatch publishes one batch of dead letters. If it returns true, more are waiting and the caller
// must call it again.
//
// When queues dead-letter to each other, sendBatch runs recursively, but never for a queue that is
// already sending. Package deadletter keeps messages from cycling forever.
func (d *deadLetters) sendBatch() (more bool) {
	q := d.q
	q.mu.Lock()
	defer q.mu.Unlock()
	n := min(len(d.waiting), deadBatch)
	batch := d.waiting[:n:n]
	if d.waiting = d.waiting[n:]; len(d.waiting) == 0 {
		d.waiting = nil
	}
	d.room.Broadcast()
	stored := q.durable && !q.deleted
	q.mu.Unlock()
	var lost []int
	for i := range batch {
		if stored && q.e.closed.Load() {
			batch = batch[:i] // the rest are still on disk and are handled after the next Open
			break
		}
		if !d.publish(&batch[i]) {
			lost = append(lost, i)
		}
	}
	q.mu.Lock()
	for i := range batch {
		d.sent(&batch[i], !slices.Contains(lost, i))
	}
	closed := q.e.closed.Load()
	if !q.deleted && !closed {
		q.process(q.e.now()) // more messages may have expired or overflowed than fit in a batch
	}
	if len(d.waiting) > 0 && !(stored && closed) {
		return true
	}
	d.sending = false
	d.room.Broadcast()
	q.e.senders.Done()
	return false
}

// sent removes the source entry of a message that has been dead-lettered. If the dead letter could
// not be stored (safe is false), the original stays on disk for the next Open.
func (d *deadLetters) sent(m *deadLetter, safe bool) {
	if m.pq == nil {
		return
	}
	ent := m.pq.at(m.seq)
	if m.transferred { // the store removes the entry, and may have done so already
		if ent != nil {
			d.q.releaseMessage(ent)
		}
		return
	}
	if safe || !ent.onDisk() {
		d.q.remove(m.pq, m.seq, ent)
	} else {
		d.q.releaseMessage(ent)
	}
	d.q.left()
}

// publish sends one message to the dead-letter exchange and reports whether the original may be
// removed. It returns false only if the store has failed, or the dead letter is too big for it.
// A dead letter that matches no queue counts as sent.
func (d *deadLetters) publish(dead *deadLetter) bool {
	q, e, m := d.q, d.q.e, dead.msg
	extraKeys, hasBCC := extraKeysOf(m.props)
	props := m.props
	if hasBCC {
		props = withoutBCC(props)
	}
	letter, err := deadletter.New(deadletter.Death{
		Reason: dead.reason, Queue: q.name, Time: time.Now(),
		Exchange: m.exchange, Key: m.key, ExtraKeys: extraKeys, Props: props,
	}, deadletter.Target{Exchange: q.settings.deadExchange, Key: q.settings.deadKey})
	var in inbound
	if err == nil {
		in, err = e.inspect(&letter.View)
	}
	if err != nil {
		e.log.Error("cannot dead-letter a message; it is dropped", "queue", q.name, "err", err)
		return true
	}
	queues, _ := loadTable(&e.table).Route(nil, routing.Message{
		Exchange: letter.Exchange, Key: letter.Key, ExtraKeys: letter.ExtraKeys, Headers: in.headers,
	})
	queues = slices.DeleteFunc(queues, func(to *Queue) bool { return letter.Cycle(to.name) })
	in.arrival.msg = &message{exchange: letter.Exchange, key: letter.Key, props: letter.Props, body: m.body}
	in.late = lateness(dead, q, queues, in.now)
	in.deadLetter = true
	if dead.onDisk {
		in.original = &original{queueRef: queueRef{q, dead.pq}, seq: dead.seq}
	}
	_, err = e.enqueue(&in, queues, nil)
	if err != nil {
		e.log.Warn("cannot write a dead letter to disk; it is kept in memory only", "queue", q.name, "err", err)
	}
	dead.transferred = dead.onDisk && in.original.transferred
	return err == nil
}
