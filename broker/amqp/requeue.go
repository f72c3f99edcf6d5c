package amqp

import (
	"context"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// cancelChannels sends basic.cancel on all of the consumer's channels and waits for the replies.
//
// Every channel is cancelled before it is closed, even if the broker has already cancelled it.
// amqp091-go replies to the basic.cancel of RabbitMQ 4.3.7 with basic.cancel-ok, and if that reply
// followed our channel.close, the broker would close the connection (504). Once the broker has
// replied to our basic.cancel, it sends none of its own.
func (c *consumer) cancelChannels() error {
	c.teardown.RLock()
	defer c.teardown.RUnlock()
	if c.tornDown {
		return broker.ErrStale
	}
	return c.each(c.channels, func(l *consumerChannel) error {
		if l.ch == nil {
			return nil // never opened
		}
		return l.ch.Cancel(l.tag, false)
	})
}

// onChannelEnded runs when the broker has closed or cancelled one channel. It cancels the consumer's
// other channels and requeues their unsettled deliveries.
func (c *consumer) onChannelEnded(ended *consumerChannel) {
	ended.ended.Store(true)
	select {
	case <-c.started:
	case <-c.done:
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), maxGrace)
	defer cancel()
	_ = c.Cancel(ctx) // may fail on the channel that has ended
	if ctx.Err() == nil {
		_ = c.requeueUnsettled(ctx) // if this fails, closing the channels requeues the deliveries
	}
}

// requeueUnsettled stops accepting settlements, sends the queued ones, and requeues all unsettled
// deliveries with basic.nack. Closing the channels would also requeue them, but from RabbitMQ 4.3 on
// that counts towards each message's x-delivery-limit, and basic.nack does not. The channels must
// already be cancelled, or the broker would redeliver the messages to them.
func (c *consumer) requeueUnsettled(ctx context.Context) error {
	c.teardown.Lock()
	defer c.teardown.Unlock()
	if c.tornDown {
		return nil
	}
	c.tornDown = true
	c.settler.stop()
	if err := c.flush(ctx); err != nil {
		return err
	}
	if err := c.republishUnsettled(ctx); err != nil {
		return err
	}
	for _, l := range c.channels {
		if l.ch != nil {
			_ = l.ch.Nack(0, true, true) // fails only if the channel is closed, which has requeued the deliveries
		}
	}
	return nil
}

// republishUnsettled publishes copies of the unsettled deliveries that must not be requeued in place,
// and acks the originals. These acks bypass the settler, because Source.Settled counts only the
// caller's settlements.
func (c *consumer) republishUnsettled(ctx context.Context) error {
	if c.settler.republisher == nil {
		return nil
	}
	select {
	case <-c.drained: // the pumps have tracked the last deliveries
	case <-ctx.Done():
		return ctx.Err()
	}
	acked := false
	for _, x := range c.republish(ctx, c.settler.takeTracked()) {
		if x.verdict == broker.Ack {
			_ = c.channels[x.channel].ch.Ack(x.tag, false) // if the channel is closed, the original stays in the queue as a duplicate
			acked = true
		}
	}
	if !acked {
		return nil
	}
	c.settler.lastSent.Store(new(time.Now()))
	return c.awaitLastAck(ctx)
}
