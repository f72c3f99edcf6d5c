package amqp

import (
	"fmt"
)

// This file lets a consumer keep deliveries unsettled without using up its prefetch count. RabbitMQ
// cannot change the prefetch count of a subscription, but it counts each subscription separately, and
// a delivery can be settled for as long as its channel is open. So the consumer subscribes again on
// the same channel, and cancels the old subscription.

// Renew lets the broker send credit deliveries in addition to those that are unsettled now, but no
// more than Source.Credit. It does not block, and has no effect after Cancel. If the broker refuses,
// the consumer ends.
func (c *consumer) Renew(credit int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.renewTo = credit
	if c.renewing || c.dead {
		return
	}
	c.renewing = true
	// Goroutines: one that renews until no request is left. The session waits for it.
	c.s.wg.Go(func() {
		for more := true; more; {
			more = c.renewNext()
		}
	})
}

// renewNext carries out the latest request, and reports whether there was one.
func (c *consumer) renewNext() bool {
	c.teardown.Lock()
	defer c.teardown.Unlock()
	c.mu.Lock()
	credit := c.renewTo
	c.renewTo = 0
	wanted := credit > 0 && c.cancelled == nil && !c.dead && !c.tornDown
	c.renewing = wanted
	c.mu.Unlock()
	if !wanted {
		return false
	}
	c.renewals++
	each := (credit + len(c.channels) - 1) / len(c.channels)
	err := c.each(c.channels, func(l *consumerChannel) error { return c.renewChannel(l, min(each, l.prefetch)) })
	if err != nil {
		c.terminate(classify(newOperation(needsRead, "renew the consumer of %q", c.queue), err))
	}
	return true
}

// renewChannel replaces the subscription of l. It subscribes first, because the broker deletes an
// auto-delete queue that has no consumer. Both subscriptions share an inbox, which keeps the order.
func (c *consumer) renewChannel(l *consumerChannel, prefetch int) error {
	if err := l.ch.Qos(prefetch, 0, false); err != nil {
		return err
	}
	old := l.tag
	tag := fmt.Sprintf("%s-%d.%d", c.name, l.index, c.renewals)
	l.conn.in.share(tag, old)
	ended, err := l.ch.Consume(c.queue, tag, false, false, false, false, c.args)
	if err != nil {
		l.conn.in.forget(tag)
		return err
	}
	l.tag = tag
	select {
	case l.renewed <- ended:
	case <-c.drained:
	case <-c.done:
	}
	defer l.conn.in.forget(old)
	return l.ch.Cancel(old, false)
}
