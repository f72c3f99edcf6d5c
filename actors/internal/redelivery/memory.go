package redelivery

import (
	"slices"
	"time"
)

const (
	// unsure is how long before a consumer's loss was noticed an ack may have been sent and still be
	// lost. It is longer than it takes to notice a silent peer (1.5 heartbeats, 15 s).
	unsure = time.Minute
	// rememberSent and rememberUnsent are how long a result is kept once there is a consumer that
	// could receive the redelivery. RabbitMQ puts such messages at the head of the queue, but may
	// take 2 heartbeats to notice the loss. If the ack was never sent, the message is certain to be
	// redelivered, so its result is kept longer.
	rememberSent     = 2 * time.Minute
	rememberUnsent   = 10 * time.Minute
	rememberExtended = 24 * time.Hour
	// maxKept limits the results that wait for redeliveries. Each takes about 250 bytes with its
	// message-id, or 16 MB in total.
	maxKept = 1 << 16
	// minRecent and maxRecent limit how many recent acks of live consumers are remembered. Each takes
	// about 130 bytes, or at most 9 MB in total.
	minRecent, maxRecent = 1 << 8, 1 << 16
)

// RecentFor returns how many recent acks to remember for a high watermark. At most high acks are in
// transit to the broker. Doubling that allows for acks being written out of order.
func RecentFor(high int) int { return min(max(2*high, minRecent), maxRecent) }

// Memory holds the results of runs whose ack may not have reached the broker, so that a redelivery is
// settled with the result instead of running again. It reads no clock. R is the type of a result, and
// C identifies a consumer.
//
// A publisher may deliberately resend a message with the id of a finished one, and that message must
// run. A result is therefore recalled only for a delivery that is marked as redelivered, has the same
// content, and arrives while a redelivery is expected. Each lost ack allows one recall.
type Memory[R any, C comparable] struct {
	success R         // the result that is recalled for an acked delivery
	limit   int       // capacity of recent
	recent  []done[C] // acks on live consumers; a ring buffer once it has limit entries
	oldest  int       // index of the oldest entry in recent
	live    []C

	kept    map[Key]*result[R]
	order   []*result[R] // the entries of kept, oldest first; those with n == 0 are deleted
	present C            // the consumer that is delivering now, or the zero value
}

// done is a delivery that was acked.
type done[C comparable] struct {
	key      Key
	sum      uint64
	consumer C // the zero value marks an empty entry
	at       time.Time
}

// result is the outcome of a run whose message may be redelivered.
type result[R any] struct {
	key      Key
	sum      uint64
	value    R
	n        int  // number of redeliveries that are expected
	unsent   bool // no settlement was sent: the message is certain to come again
	extended bool // see Memory.Extend
	until    time.Time
}

// NewMemory returns a Memory that remembers the last limit acks, and recalls success for them.
func NewMemory[R any, C comparable](limit int, success R) *Memory[R, C] {
	return &Memory[R, C]{limit: limit, success: success, kept: map[Key]*result[R]{}}
}

// Acked notes that a settlement was handed to the consumer c.
func (m *Memory[R, C]) Acked(k Key, sum uint64, c C, at time.Time) {
	if !slices.Contains(m.live, c) {
		m.live = append(m.live, c)
	}
	if len(m.recent) < m.limit {
		m.recent = append(m.recent, done[C]{k, sum, c, at})
		return
	}
	m.recent[m.oldest] = done[C]{k, sum, c, at}
	m.oldest = (m.oldest + 1) % len(m.recent)
}

// Lost says that the consumer c has died: its last acks may not have arrived.
func (m *Memory[R, C]) Lost(c C, now time.Time) {
	m.each(c, func(d *done[C]) {
		if now.Sub(d.at) <= unsure {
			m.keep(result[R]{key: d.key, sum: d.sum, value: m.success}, now)
		}
	})
}

// Consumers returns the consumers that have had an ack and are neither lost nor closed.
func (m *Memory[R, C]) Consumers() []C { return slices.Clone(m.live) }

// Closed records that the consumer c was closed cleanly, so its acks have reached the broker.
func (m *Memory[R, C]) Closed(c C) { m.each(c, func(*done[C]) {}) }

func (m *Memory[R, C]) each(c C, visit func(*done[C])) {
	var none C
	if m.present == c {
		m.present = none
	}
	i := slices.Index(m.live, c)
	if i < 0 {
		return
	}
	m.live = slices.Delete(m.live, i, i+1)
	for i := range m.recent {
		if d := &m.recent[(m.oldest+i)%len(m.recent)]; d.consumer == c {
			visit(d)
			*d = done[C]{}
		}
	}
}

// Unsent keeps the result of a run whose consumer had died before it could be
// settled.
func (m *Memory[R, C]) Unsent(k Key, sum uint64, r R, now time.Time) {
	m.keep(result[R]{key: k, sum: sum, value: r, unsent: true}, now)
}

func (m *Memory[R, C]) keep(r result[R], now time.Time) {
	r.n = 1
	if old := m.kept[r.key]; old != nil {
		if old.sum == r.sum {
			r.n += old.n
			r.unsent = r.unsent && old.unsent
		}
		old.n = 0
	}
	if m.present != *new(C) {
		r.expire(now)
	}
	m.kept[r.key] = &r
	m.order = append(m.order, &r)
	for len(m.kept) > maxKept || m.order[0].gone(now) {
		m.drop(m.order[0])
		m.order[0] = nil
		m.order = m.order[1:]
	}
	if len(m.order) > 2*len(m.kept)+minRecent {
		m.order = slices.DeleteFunc(m.order, func(r *result[R]) bool { return r.n == 0 })
	}
}

// drop forgets a result. It skips one that is already deleted, because a newer result may have the
// same key.
func (m *Memory[R, C]) drop(r *result[R]) {
	if r.n > 0 {
		delete(m.kept, r.key)
		r.n = 0
	}
}

// gone reports whether r is used up or too old.
func (r *result[R]) gone(now time.Time) bool {
	if r.n == 0 {
		return true
	}
	return !r.until.IsZero() && now.After(r.until)
}

func (r *result[R]) expire(now time.Time) {
	r.until = now.Add(rememberSent)
	if r.unsent {
		r.until = now.Add(rememberUnsent)
	}
	if r.extended {
		r.until = now.Add(rememberExtended)
	}
}

// Arrived records that c is delivering. That starts the expiry time of the results that wait for
// redeliveries.
func (m *Memory[R, C]) Arrived(c C, now time.Time) {
	if m.present == c {
		return
	}
	m.present = c
	for _, r := range m.kept {
		if r.until.IsZero() {
			r.expire(now)
		}
	}
}

// Empty reports whether there is nothing to recall, which is the case until a consumer is lost.
func (m *Memory[R, C]) Empty() bool { return len(m.kept) == 0 }

// Recall returns the stored result for a delivery, if there is one. It calls sum only if the key
// matches.
func (m *Memory[R, C]) Recall(k Key, redelivered bool, sum func() uint64, now time.Time) (found R, ok bool) {
	r := m.kept[k]
	switch {
	case r == nil:
		return found, false
	case !redelivered: // it was published after the finished one
		m.dropIfSent(r)
		return found, false
	case r.gone(now):
		m.drop(r)
		return found, false
	case r.sum != sum():
		return found, false
	}
	if r.n == 1 {
		m.drop(r)
	} else {
		r.n--
	}
	return r.value, true
}

// Forget is called for a message that has no result and will be redelivered. It drops the stored result of an
// identical message, because the redelivery would be mistaken for that one. It calls sum only if the key matches.
func (m *Memory[R, C]) Forget(k Key, sum func() uint64) {
	if r := m.kept[k]; r != nil && r.sum == sum() {
		m.dropIfSent(r)
	}
}

// dropIfSent keeps a result whose ack was never sent: both messages will then be redelivered, so one runs and the
// other is settled.
func (m *Memory[R, C]) dropIfSent(r *result[R]) {
	if !r.unsent {
		m.drop(r)
	}
}

// Extend keeps the stored result for a day. It is for a job that outlasts the broker's consumer
// timeout, whose message visits other instances for that long each before it comes back.
func (m *Memory[R, C]) Extend(k Key) {
	if r := m.kept[k]; r != nil {
		r.extended = true
		if !r.until.IsZero() {
			r.until = r.until.Add(rememberExtended - rememberUnsent)
		}
	}
}

// Resize changes how many of the latest acks are remembered; the oldest go first.
func (m *Memory[R, C]) Resize(limit int) {
	m.recent = slices.Concat(m.recent[m.oldest:], m.recent[:m.oldest])
	m.oldest = 0
	m.limit = limit
	if n := len(m.recent) - limit; n > 0 {
		m.recent = m.recent[n:]
	}
}
