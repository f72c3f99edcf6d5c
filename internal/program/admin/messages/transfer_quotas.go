package messages

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/fleet"
)

// TransferQuotas makes the starts that count against the quotas of another broker's stopped fleet count in this
// broker's fleet too. Repeating it adds nothing.
func (c *Client) TransferQuotas(ctx context.Context, from *Client) error {
	stored, err := from.readLeaderQueue(ctx)
	if err != nil {
		return err
	}
	used, err := fleet.UsedQuotas(stored, time.Now())
	if err != nil || len(used) == 0 {
		return err
	}
	return c.sendToLeader(ctx, fleet.Command{Op: fleet.OpAddUsed, Used: used})
}

// sendToLeader waits for a leader that is busy or not yet elected. The command must be safe to repeat.
func (c *Client) sendToLeader(ctx context.Context, cmd fleet.Command) error {
	client, err := fleet.Dial(ctx, c.opts.Dialer)
	if err != nil {
		return err
	}
	defer client.Close(ctx)
	answer, err := client.Leader(ctx, cmd)
	if err == nil && answer.Error != "" {
		return errors.New(answer.Error)
	}
	return err
}

// readLeaderQueue returns the messages of a stopped fleet, and leaves them in their queue. It cannot use a scan,
// because a queue with a single active consumer refuses basic.get.
func (c *Client) readLeaderQueue(ctx context.Context) (all []*broker.Delivery, err error) {
	counts, err := c.admin.Queue(ctx, fleet.LeaderQueue)
	if errors.Is(err, amqp.ErrNoQueue) {
		return nil, nil
	}
	if err != nil || counts.Ready == 0 {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	session, err := c.opts.Dialer.Dial(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = session.Close(ctx) }() // the broker requeues the messages in any case
	source := broker.Source{Queue: broker.Queue{Name: fleet.LeaderQueue, Declare: broker.DeclarePassive}, Credit: counts.Ready}
	consumer, err := session.Consume(ctx, source)
	if err != nil {
		return nil, err
	}
	for len(all) < counts.Ready {
		select {
		case d, open := <-consumer.Deliveries():
			if !open {
				return nil, cmp.Or(consumer.Err(), broker.ErrStale)
			}
			all = append(all, d)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return all, nil
}
