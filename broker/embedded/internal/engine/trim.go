package engine

import (
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/queueargs"
)

// expiryTimer fires at the earliest of the times it is set to. Firing too early is harmless, so set
// only ever moves it to an earlier time.
type expiryTimer struct {
	timer *time.Timer // created on first use
	at    int64       // when it fires, in Unix microseconds; 0 if it is not set
	fired int
}

func (a *expiryTimer) set(now, at int64, fire func()) {
	if a.at != 0 && a.at <= at {
		return
	}
	a.at = at
	d := time.Duration(max(at-now, 0)) * time.Microsecond
	if a.timer == nil {
		a.timer = time.AfterFunc(d, fire)
	} else {
		a.timer.Reset(d)
	}
}

func (a *expiryTimer) stop() {
	a.at = 0
	if a.timer != nil {
		a.timer.Stop()
	}
}

// isExpired reports whether the message's TTL has passed.
func (e *entry) isExpired(now int64) bool { return e.expires != 0 && e.expires <= now }

// expiry returns when a newly arrived message expires, using the shorter of its own TTL and the
// queue's. 0 means never.
func (q *Queue) expiry(a *arrival) int64 {
	ttl := a.ttl
	if t := q.settings.ttl; t >= 0 && (ttl < 0 || t.Microseconds() < ttl) {
		ttl = t.Microseconds()
	}
	if ttl < 0 {
		return 0
	}
	return a.now - a.late + ttl
}

// trim discards messages at the head of the queue that exceed the length limit or have expired, and
// sets the expiry timer.
func (q *Queue) trim(now int64) {
	if q.settings.overflow == queueargs.DropHead {
		for q.ready > 0 && q.tooLong(0, 0) && q.canDiscard() {
			pq, seq, ent := q.head()
			q.discard(pq, seq, ent, maxLength)
		}
	}
	if q.hasExpiry {
		q.expire(now)
		q.arm(now)
	}
}

// process brings the queue up to date after a change: it discards excess and expired messages and
// delivers ready ones.
func (q *Queue) process(now int64) {
	if q.deleted {
		return
	}
	q.trim(now)
	q.dispatch(now, justPublished{})
	if q.hasExpiry {
		q.trim(now) // the messages now at the head may have expired too
	}
}

// tooLong reports whether the queue would exceed x-max-length or x-max-length-bytes after adding the
// given number of messages and bytes.
func (q *Queue) tooLong(messages int, bytes int64) bool {
	return q.settings.maxLength >= 0 && int64(q.ready+messages) > q.settings.maxLength ||
		q.settings.maxBytes >= 0 && q.readyBytes+bytes > q.settings.maxBytes
}

// expire discards expired messages at the head of each priority and reports whether there were any.
// As in RabbitMQ, an expired message behind an unexpired one stays until it reaches the head,
// except in a delay queue.
func (q *Queue) expire(now int64) (any bool) {
	for i := range q.byPriority {
		pq := &q.byPriority[i]
		for q.canDiscard() {
			seq, ent := pq.head()
			if ent == nil || !ent.isExpired(now) {
				break
			}
			if !q.expireIndexed(ent.expires - 1) { // those that expired before the head go first
				q.discard(pq, seq, ent, expired)
			}
			any = true
		}
	}
	return q.expireIndexed(now) || any
}

// arm sets the timer for the next expiry of a message at the head, or of the unused queue itself. It
// does nothing while no message can be discarded, because the timer would fire in a busy loop.
func (q *Queue) arm(now int64) {
	if !q.canDiscard() {
		return
	}
	at := q.outOfOrder.next()
	for i := range q.byPriority {
		if _, ent := q.byPriority[i].head(); ent != nil && ent.expires != 0 && (at == 0 || ent.expires < at) {
			at = ent.expires
		}
	}
	if q.settings.expires > 0 && len(q.consumers.all) == 0 {
		if end := q.idleSince + q.settings.expires.Microseconds(); at == 0 || end < at {
			at = end
		}
	}
	if at != 0 && !q.deleted {
		q.timer.set(now, at, q.onTimer)
	}
}

// onTimer runs when the expiry timer fires. It deletes the queue if it has been unused for x-expires,
// and otherwise discards expired messages.
func (q *Queue) onTimer() {
	q.mu.Lock()
	q.timer.at = 0
	q.timer.fired++
	now := q.e.now()
	if q.deleted || q.e.closed.Load() {
		q.mu.Unlock()
		return
	}
	if q.keepsOriginals() {
		q.idleSince = now
	}
	if x := q.settings.expires; x > 0 && len(q.consumers.all) == 0 && q.idleSince+x.Microseconds() <= now {
		q.markDeleted()
		q.mu.Unlock()
		q.e.unregisterQueue(q)
		return
	}
	q.process(now)
	q.unlock()
}

// touch records that the queue was used, which restarts its x-expires period.
func (q *Queue) touch(now int64) {
	q.idleSince = now
	if q.hasExpiry {
		q.arm(now)
	}
}
