package redelivery

import (
	"slices"
	"time"
)

const (
	// unsure is how long an ack may have been on its way when the loss of its
	// consumer is noticed: longer than it takes to notice a peer that is silent
	// (1.5 heartbeats, 15 s). What was acked before that has arrived.
	unsure = time.Minute
	// rememberSent and rememberUnsent are how long a result is kept once there is a
	// consumer that its message may come to again: RabbitMQ puts such messages at the
	// head of the queue, but may itself take 2 heartbeats to notice a loss. One whose
	// ack was never sent is certain to come to somebody, and can be waited for.
	rememberSent   = 2 * time.Minute
	rememberUnsent = 10 * time.Minute
	// maxKept bounds the results that wait for redeliveries. One takes about 250 bytes
	// with its message-id, so that they are 16 MB at most, after many losses.
	maxKept = 1 << 16
	// minRecent and maxRecent bound the latest acks of living consumers, of about 130
	// bytes each: 9 MB at most.
	minRecent, maxRecent = 1 << 8, 1 << 16
)

// RecentFor is how many of the latest acks are worth remembering. The broker has at most
// high unsettled deliveries, so at most high acks are on their way to it; twice as many
// cover that they are not written in the order of the settlements.
func RecentFor(high int) int { return min(max(2*high, minRecent), maxRecent) }

// Memory holds results of runs whose settlement may not have reached the broker, so
// that a redelivery is settled with the result and not run again. It is a function
// of what it was told, and of the times that it was told. R is a result, C what names a
// consumer.
//
// It must not have a message vanish that a publisher has sent again on purpose, with
// the id of one that is done. A result is therefore only recalled for a delivery
// that is marked as redelivered, has the same content, and comes while that of a
// lost settlement must be expected; and each result once.
type Memory[R any, C comparable] struct {
	success R         // the result of what was acked
	limit   int       // of recent
	recent  []done[C] // acked on consumers that live; a ring once it has limit entries
	oldest  int       // of the ring
	live    []C

	kept    map[Key]*result[R]
	order   []*result[R] // of kept, oldest first; those with n == 0 are gone
	present C            // the consumer that redeliveries may come from; zero: none
}

// done is a delivery that was acked.
type done[C comparable] struct {
	key      Key
	sum      uint64
	consumer C // zero: empty
	at       time.Time
}

// result is what became of a run whose delivery may come again.
type result[R any] struct {
	key    Key
	sum    uint64
	value  R
	n      int  // deliveries that are expected
	unsent bool // no settlement was sent: the message is certain to come again
	until  time.Time
}

// NewMemory returns one that remembers that many of the latest acks, which all have the
// result success.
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

// Consumers are those that something was acked on, and that have neither been lost nor
// closed.
func (m *Memory[R, C]) Consumers() []C { return slices.Clone(m.live) }

// Closed says that the consumer c was closed in order: its acks have arrived.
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

// drop forgets a result; one that is gone may have a successor of the same key.
func (m *Memory[R, C]) drop(r *result[R]) {
	if r.n > 0 {
		delete(m.kept, r.key)
		r.n = 0
	}
}

// gone reports whether r is used up or too old.
func (r *result[R]) gone(now time.Time) bool {
	return r.n == 0 || !r.until.IsZero() && now.After(r.until)
}

func (r *result[R]) expire(now time.Time) {
	r.until = now.Add(rememberSent)
	if r.unsent {
		r.until = now.Add(rememberUnsent)
	}
}

// Arrived says that there are deliveries from c: results that wait for redeliveries
// need not be kept for ever from now on.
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

// Empty reports whether there is nothing to recall, which is so as long as no consumer
// is lost.
func (m *Memory[R, C]) Empty() bool { return len(m.kept) == 0 }

// Recall is the result that a delivery is to be settled with, if there is one. sum
// is asked only if it matters.
func (m *Memory[R, C]) Recall(k Key, redelivered bool, sum func() uint64, now time.Time) (found R, ok bool) {
	r := m.kept[k]
	switch {
	case r == nil:
		return found, false
	case !redelivered:
		m.Forget(k)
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

// Forget is told of a message with that key that has not run: it was published after
// the one that is done, or is lost before it ran. It comes redelivered later, and then
// it could not be told from one whose ack has arrived. One whose ack was never sent
// comes as well, so that one of the two is run and the other is settled.
func (m *Memory[R, C]) Forget(k Key) {
	if r := m.kept[k]; r != nil && !r.unsent {
		m.drop(r)
	}
}

// Copied says that the copy that a result asks for has reached the broker after all. The
// result is replaced by what remains to be done.
func (m *Memory[R, C]) Copied(k Key, sum uint64, remains R) {
	if r := m.kept[k]; r != nil && r.sum == sum {
		r.value = remains
	}
}

// Resize changes how many of the latest acks are remembered; the oldest go first.
func (m *Memory[R, C]) Resize(limit int) {
	m.recent = slices.Concat(m.recent[m.oldest:], m.recent[:m.oldest])
	m.oldest, m.limit = 0, limit
	if n := len(m.recent) - limit; n > 0 {
		m.recent = m.recent[n:]
	}
}
