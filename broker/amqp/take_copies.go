package amqp

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

const (
	// KeepOrder republishes the unread rest of a queue only up to this size. The bytes are
	// estimated from the messages that were read.
	maxRest      = 10_000
	maxRestBytes = 256 << 20
)

// copier is the part of a Taking that replaces messages by copies, so that reading them does
// not use up the queue's delivery limit.
type copier struct {
	session *session
	// id marks the copies. A queue with priorities delivers them before older messages, and
	// the Taking must not read them again.
	id string

	tracked map[uint64]*broker.Delivery // by tag: need a copy, unless the caller acks them
	passed  []*broker.Delivery          // need a copy now
	// begun is set by the first message that needs a copy. All later ones get a copy too,
	// or they would return ahead of it.
	begun bool
	// full is set when the queue has refused a copy. The rest waits for Close, because each
	// message that is held makes room.
	full bool
}

func newCopier(s *session) *copier {
	return &copier{session: s, id: rand.Text(), tracked: map[uint64]*broker.Delivery{}}
}

// isOwn reports whether a delivery, as it came from the broker, is a copy that c has published.
func (c *copier) isOwn(d *broker.Delivery) bool {
	route, _ := d.Headers[broker.HeaderRoute].([]any)
	return c != nil && len(route) == 3 && route[2] == c.id
}

// track remembers a delivery if it must not return in place.
func (t *Taking) track(d *broker.Delivery) {
	c := t.copier
	if c == nil {
		return
	}
	if _, dropped := d.Headers[broker.HeaderDropped]; dropped {
		if d.Redelivered {
			t.uncopied[d.Tag] = struct{}{}
		}
		return
	}
	_, suspect := d.Headers[broker.HeaderSuspect]
	counted := d.Redelivered && (d.Headers["x-delivery-count"] != nil || d.Headers["x-acquired-count"] != nil)
	if c.begun = c.begun || counted; c.begun || suspect {
		c.tracked[d.Tag] = d
	}
}

// Pass says that a message will not be acked, so that it can be republished before Close.
// A message that needs a copy stays in memory until it is acked or passed.
func (t *Taking) Pass(tag uint64) {
	if c := t.copier; c != nil && c.tracked[tag] != nil {
		c.passed = append(c.passed, c.tracked[tag])
		delete(c.tracked, tag)
	}
}

// Uncopied is how many messages return in place although they have returned before, because
// their headers cannot be read or sent. It is complete after Close.
func (t *Taking) Uncopied() int { return len(t.uncopied) }

// KeepOrder passes the unread messages if those before them are republished, so that the queue
// keeps its order. It does nothing if the rest is large or the queue has consumers. It ends
// early when ctx does. Call it after the last Next.
func (t *Taking) KeepOrder(ctx context.Context) error {
	rest := t.Ready - t.taken
	if t.copier == nil || !t.copier.begun || t.Shared || rest > maxRest || rest*(t.bytes/t.taken) > maxRestBytes {
		return nil
	}
	t.Most = t.Ready
	for ctx.Err() == nil && (len(t.next) > 0 || t.taken < t.Ready) {
		d, err := t.Next()
		if d == nil {
			return err
		}
		t.Pass(d.Tag)
	}
	return nil
}

// republishPassed republishes what was passed before more is taken, so that a process that is
// killed holds few messages that have returned before.
func (t *Taking) republishPassed() error {
	c := t.copier
	if c == nil || c.full {
		return nil
	}
	err := t.republish()
	if c.full = errors.Is(err, broker.ErrRefused); c.full {
		return nil
	}
	return err
}

// republishRest republishes all that needs a copy and was not acked.
func (t *Taking) republishRest() error {
	c := t.copier
	if c == nil {
		return nil
	}
	c.passed = slices.AppendSeq(c.passed, maps.Values(c.tracked))
	clear(c.tracked)
	slices.SortFunc(c.passed, func(a, b *broker.Delivery) int { return cmp.Compare(a.Tag, b.Tag) })
	return t.republish()
}

// republish publishes copies of what was passed and acks the originals. A message whose copy
// was not confirmed stays in the list.
func (t *Taking) republish() error {
	c := t.copier
	if len(c.passed) == 0 {
		return nil
	}
	copies := make([]*broker.Publication, len(c.passed))
	for i, d := range c.passed {
		copies[i] = d.Republication()
		copies[i].Headers[broker.HeaderRoute] = []any{d.Exchange, d.RoutingKey, c.id}
		if n, ok := d.Headers[broker.HeaderReturns]; ok {
			copies[i].Headers[broker.HeaderReturns] = n // reading must not clear a pool's suspicion
		}
	}
	var (
		confirmed []uint64
		left      []*broker.Delivery
		first     error
	)
	for i, err := range c.session.publishAll(t.ctx, copies) {
		switch d := c.passed[i]; {
		case err == nil:
			confirmed = append(confirmed, d.Tag)
		case errors.Is(err, broker.ErrInvalid):
			t.uncopied[d.Tag] = struct{}{}
		default:
			left, first = append(left, d), cmp.Or(first, err)
		}
	}
	c.passed = left
	if err := t.ackAll(confirmed); err != nil {
		return err
	}
	if first != nil {
		return fmt.Errorf("amqp: %d messages of queue %q could not be republished, so this read counts towards their delivery limit: %w", len(left), t.queue, first)
	}
	return nil
}

// ackAll acks messages, with one command if no other message before them is held.
func (t *Taking) ackAll(list []uint64) error {
	slices.Sort(list)
	n := 0
	for tag := range t.held.all() {
		if n == len(list) || list[n] != tag {
			break
		}
		n++
	}
	if n > 0 {
		if err := t.ack(list[:n]...); err != nil {
			return err
		}
	}
	for _, tag := range list[n:] {
		if err := t.ack(tag); err != nil {
			return err
		}
	}
	return nil
}

// awaitAcks waits until a quorum queue no longer counts this Taking as a consumer, which it does
// until the last ack has arrived. Otherwise the next reader would report somebody else.
func (t *Taking) awaitAcks() error {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(returnTime); !t.Shared && time.Now().Before(end); <-tick.C {
		q, err := t.ch.QueueDeclarePassive(t.queue, false, false, false, false, nil)
		if err != nil || q.Consumers == 0 {
			return err
		}
	}
	return nil
}
