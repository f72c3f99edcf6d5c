package engine

import (
	"cmp"
	"slices"
)

// consumer is a client's subscription to a queue, started with basic.consume.
type consumer struct {
	tag       string
	ch        *Channel
	q         *Queue
	noAck     bool
	exclusive bool
	priority  int64
	prefetch  int   // maximum number of unacked deliveries; 0 is unlimited
	maxBody   int64 // see isOversized
	noTimeout bool  // the consumer timeout does not apply

	// The queue's lock protects the next four fields.
	unacked      int
	hasOversized bool // one of the unacked messages is oversized
	blocked      bool // cannot take messages, so it is out of the round-robin
	removed      bool // has been removed from the queue's consumerSet

	waiting bool // is listed in ch.waiting; protected by the channel's lock
}

// hasCredit reports whether the consumer's own prefetch allows another delivery.
func (c *consumer) hasCredit() bool {
	return c.noAck || c.prefetch == 0 || c.unacked < c.prefetch
}

// isOversized reports whether the consumer has asked to get messages of this size one at a time.
func (c *consumer) isOversized(ent *entry) bool { return c.maxBody > 0 && int64(ent.size) > c.maxBody }

// consumerSet holds a queue's consumers and chooses which one gets the next message. As in RabbitMQ,
// the consumers with the highest priority are served round-robin. A consumer that cannot take a
// message leaves the round-robin, and rejoins at the end when it can again.
type consumerSet struct {
	all    []*consumer
	levels []level // the unblocked consumers by priority, highest first

	single    bool      // the queue has x-single-active-consumer
	active    *consumer // the active consumer, if single is true
	exclusive *consumer
}

type level struct {
	priority int64
	ring     []*consumer
	next     int // index in ring of the consumer to serve next
}

func (s *consumerSet) add(c *consumer) {
	s.all = append(s.all, c)
	if c.exclusive {
		s.exclusive = c
	}
	if s.single && s.active == nil {
		s.active = c
	}
	s.addToRing(c)
}

// level returns the index of a priority in levels, or else the index at which to insert it.
func (s *consumerSet) level(priority int64) (int, bool) {
	return slices.BinarySearchFunc(s.levels, priority, func(l level, p int64) int { return cmp.Compare(p, l.priority) })
}

// addToRing adds c at the end of the round-robin for its priority.
func (s *consumerSet) addToRing(c *consumer) {
	c.blocked = false
	i, ok := s.level(c.priority)
	if !ok {
		s.levels = slices.Insert(s.levels, i, level{priority: c.priority})
	}
	l := &s.levels[i]
	l.ring = slices.Insert(l.ring, l.next, c)
	l.next = (l.next + 1) % len(l.ring)
}

// removeFromRing removes c from the round-robin for its priority.
func (s *consumerSet) removeFromRing(c *consumer) {
	i, ok := s.level(c.priority)
	if !ok {
		return
	}
	l := &s.levels[i]
	at := l.next
	if l.ring[at] != c {
		at = slices.Index(l.ring, c)
	}
	if at < 0 {
		return
	}
	if len(l.ring) == 1 {
		s.levels = slices.Delete(s.levels, i, i+1)
		return
	}
	l.ring = slices.Delete(l.ring, at, at+1)
	if at < l.next {
		l.next--
	}
	l.next %= len(l.ring)
}

// current returns the consumer that should get the next message, or nil if none is available.
func (s *consumerSet) current() *consumer {
	switch {
	case s.single:
		if s.active == nil || s.active.blocked {
			return nil
		}
		return s.active
	case len(s.levels) == 0:
		return nil
	}
	l := &s.levels[0]
	return l.ring[l.next]
}

// advance moves the round-robin to the next consumer after a delivery.
func (s *consumerSet) advance() {
	if !s.single {
		l := &s.levels[0]
		l.next = (l.next + 1) % len(l.ring)
	}
}

// block takes a consumer that cannot accept messages out of the round-robin.
func (s *consumerSet) block(c *consumer) {
	c.blocked = true
	s.removeFromRing(c)
}

// unblock returns a blocked consumer to the round-robin.
func (s *consumerSet) unblock(c *consumer) {
	if c.blocked && !c.removed {
		s.addToRing(c)
	}
}

// remove removes a consumer and reports whether it was in the set.
func (s *consumerSet) remove(c *consumer) bool {
	i := slices.Index(s.all, c)
	if i < 0 {
		return false
	}
	s.all = slices.Delete(s.all, i, i+1)
	c.removed = true
	s.removeFromRing(c)
	if s.exclusive == c {
		s.exclusive = nil
	}
	if s.active == c {
		s.active = nil
		if len(s.levels) > 0 {
			s.active = s.levels[0].ring[s.levels[0].next]
		} else if len(s.all) > 0 {
			s.active = s.all[0] // all remaining consumers are blocked, so take the oldest
		}
	}
	return true
}

// removeAll removes a channel's consumers and reports whether there were any. It removes the active
// consumer last, so that no other consumer of that channel becomes active.
func (s *consumerSet) removeAll(ch *Channel) bool {
	var mine []*consumer
	for _, c := range s.all {
		if c.ch == ch && c != s.active {
			mine = append(mine, c)
		}
	}
	if s.active != nil && s.active.ch == ch {
		mine = append(mine, s.active)
	}
	for _, c := range mine {
		s.remove(c)
	}
	return len(mine) > 0
}
