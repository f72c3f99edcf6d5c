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
	// KeepOrder republishes the unread rest of a queue only up to this size. The size in bytes is
	// estimated from the messages that were read.
	maxRest      = 10_000
	maxRestBytes = 256 << 20
)

// copier is the part of a Taking that replaces messages with copies, so that reading them does not
// use up the queue's delivery limit.
type copier struct {
	session *session
	// id marks this Taking's copies so that it does not read them again. A priority queue can deliver
	// them before older messages.
	id string

	tracked map[uint64]*broker.Delivery // messages that need a copy unless the caller acks them, by tag
	passed  []*broker.Delivery          // messages that are ready to be republished
	// begun is set by the first message that needs a copy. All later messages get a copy too, because
	// they would otherwise end up ahead of it in the queue.
	begun bool
	// full is set when the queue has refused a copy. Further copies wait until Close, because each
	// message that is fetched in the meantime frees space under the queue's length limit.
	full bool
}

func newCopier(s *session) *copier {
	return &copier{session: s, id: rand.Text(), tracked: map[uint64]*broker.Delivery{}}
}

// isOwn reports whether d is a copy that c has published. Call it before RestoreRoute, which removes
// the mark.
func (c *copier) isOwn(d *broker.Delivery) bool {
	route, _ := d.Headers[broker.HeaderRoute].([]any)
	return c != nil && len(route) == 3 && route[2] == c.id
}

// track remembers a delivery if it needs a copy and must not be requeued in place.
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
	if c.begun = c.begun || d.NearLimit(t.admin.limit); c.begun || suspect {
		c.tracked[d.Tag] = d
	}
}

// Pass declares that a message will not be acked, so that it can be republished before Close. A
// message that needs a copy stays in memory until it is acked or passed.
func (t *Taking) Pass(tag uint64) {
	if c := t.copier; c != nil && c.tracked[tag] != nil {
		c.passed = append(c.passed, c.tracked[tag])
		delete(c.tracked, tag)
	}
}

// Uncopied returns how many messages needed a copy but were requeued in place, because their headers
// cannot be decoded or sent. The count is final after Close.
func (t *Taking) Uncopied() int { return len(t.uncopied) }

// KeepOrder reads and republishes the rest of the queue if earlier messages were republished, so that
// the queue keeps its order. It does nothing if the rest is large or the queue has consumers. It
// stops early if ctx ends. Call it after the last Next.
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

// republishPassed republishes the passed messages before more are fetched. If the process is killed,
// only a few messages that needed a copy are then requeued in place.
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

// republishRest republishes all unacked messages that need a copy.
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

// republish publishes copies of the passed messages and acks the originals. A message whose copy was
// not confirmed stays in the list.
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
			copies[i].Headers[broker.HeaderReturns] = n // pools recognize a redelivered job by it
		}
	}
	var (
		confirmed []uint64
		left      []*broker.Delivery
		first     error
	)
	for i, err := range c.session.publishAll(t.ctx, copies) {
		d := c.passed[i]
		switch {
		case err == nil:
			confirmed = append(confirmed, d.Tag)
		case errors.Is(err, broker.ErrInvalid):
			t.uncopied[d.Tag] = struct{}{}
		default:
			left = append(left, d)
			first = cmp.Or(first, err)
		}
	}
	c.passed = left
	if err := t.ackAll(confirmed); err != nil {
		return err
	}
	if first != nil && (c.session.usable() != nil || errors.Is(first, errPublishConnLost) || errors.Is(first, errChannelEnded)) {
		first = fmt.Errorf("%w%.0w", first, ErrLost) // %.0w wraps an error without printing it
	}
	if first != nil {
		return fmt.Errorf("amqp: %d messages of queue %q could not be republished, so this read counts towards their delivery limit: %w", len(left), t.queue, first)
	}
	return nil
}

// ackAll acks the given tags. It uses a single multiple-ack for those that have no other held message
// before them.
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
// until the last ack has arrived. Otherwise the next reader would wrongly report that the queue has
// another consumer.
func (t *Taking) awaitAcks() error {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(requeueTimeout); !t.Shared && time.Now().Before(end); <-tick.C {
		q, err := t.ch.QueueDeclarePassive(t.queue, false, false, false, false, nil)
		if err != nil || q.Consumers == 0 {
			return err
		}
	}
	return nil
}
