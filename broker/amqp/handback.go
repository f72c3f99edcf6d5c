package amqp

import (
	"context"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// cancelLanes ends what the lanes consume, and returns when the broker has agreed.
//
// Each lane is cancelled before its channel is closed, also when the broker has
// cancelled it: amqp091-go answers basic.cancel of RabbitMQ 4.3.7 with
// basic.cancel-ok, and if that followed our channel.close the broker would close the
// connection (504). After the broker's answer to our basic.cancel, none of its own
// comes any more.
func (c *consumer) cancelLanes() error {
	c.last.RLock()
	defer c.last.RUnlock()
	if c.over {
		return broker.ErrStale
	}
	return c.each(c.lanes, func(l *lane) error {
		if l.ch == nil {
			return nil // never opened
		}
		return l.ch.Cancel(l.tag, false)
	})
}

// resign is called when the broker has ended one lane. It cancels the other lanes too,
// and hands back what they hold.
func (c *consumer) resign(ended *lane) {
	ended.ended.Store(true)
	select {
	case <-c.started:
	case <-c.done:
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), maxGrace)
	defer cancel()
	_ = c.Cancel(ctx) // on the lane that has ended this may fail
	if ctx.Err() == nil {
		_ = c.handBack(ctx) // if this fails, closing the channels returns the deliveries
	}
}

// handBack takes no more settlements, sends those that were taken, and returns what is
// unsettled to the queue. The end of the channels would return it as well, but RabbitMQ
// takes that for a failure of the consumer: from 4.3 on it counts towards the
// x-delivery-limit of each of the messages, and a basic.nack does not. The lanes must
// have been cancelled before, or the broker would deliver the messages to them again.
func (c *consumer) handBack(ctx context.Context) error {
	c.last.Lock()
	defer c.last.Unlock()
	if c.over {
		return nil
	}
	c.over = true
	c.settler.stop()
	if err := c.flush(ctx); err != nil {
		return err
	}
	if err := c.republishUnsettled(ctx); err != nil {
		return err
	}
	for _, l := range c.lanes {
		if l.ch != nil {
			_ = l.ch.Nack(0, true, true) // it fails only if the channel is closed, and that has returned the deliveries
		}
	}
	return nil
}

// republishUnsettled replaces the unsettled deliveries that must not return in place by copies.
// The acks bypass the settler, because Source.Settled counts only what the caller has settled.
func (c *consumer) republishUnsettled(ctx context.Context) error {
	if c.settler.republisher == nil {
		return nil
	}
	select {
	case <-c.drained: // the last deliveries are tracked
	case <-ctx.Done():
		return ctx.Err()
	}
	acked := false
	for _, x := range c.republish(ctx, c.settler.takeTracked()) {
		if x.verdict == broker.Ack {
			_ = c.lanes[x.lane].ch.Ack(x.tag, false) // on a closed channel the message stays, as a duplicate
			acked = true
		}
	}
	if !acked {
		return nil
	}
	c.settler.lastSent.Store(new(time.Now()))
	return c.grace(ctx)
}
