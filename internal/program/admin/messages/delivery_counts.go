package messages

import (
	"context"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/dlq"
)

// resetDeliveryCounts prepares a scan that may hold dead letters for long, because it waits for a user, a
// rate limit or the reader of its output.
//
// From RabbitMQ 4.3 on, a message that has exceeded the delivery limit of its queue keeps its count as a dead letter.
// A queue with the default limit then deletes it at its first return, such as when the reader loses its connection.
// Any scan replaces such a message with a copy that has no count, so a quick scan comes first.
func (c *Client) resetDeliveryCounts(ctx context.Context, queue string) error {
	if c.opts.InPlace || !dlq.KeepsDeliveryCounts(c.admin.Product()) || c.admin.KeepsDeadLetters(ctx, queue) {
		return nil
	}
	// The other fields of c select messages, and must not see them twice.
	quick := &Client{opts: c.opts, admin: c.admin, ctx: c.ctx}
	quick.opts.Warn = nil
	_, err := quick.scan(ctx, queue, func(t *amqp.Taking, d *broker.Delivery, _ *dlq.Letter) error {
		if d.NearLimit(broker.DefaultDeliveryLimit) {
			// Its copy goes to the end of the queue. Unless all others follow, the next scan reads other messages.
			t.Most = t.Ready
		}
		t.Pass(d.Tag)
		return nil
	}, nil)
	return err
}
