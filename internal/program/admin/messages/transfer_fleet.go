package messages

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/fleet"
)

// StoppedFleet reads the state of a fleet that has stopped.
func (c *Client) StoppedFleet(ctx context.Context) (fleet.Stopped, error) {
	stored, err := c.readLeaderQueue(ctx)
	if err != nil {
		return fleet.Stopped{}, err
	}
	return fleet.ReadStopped(stored)
}

// TransferQuotas makes the starts that count against the quotas of another fleet count in this broker's fleet too.
// Repeating it adds nothing.
func (c *Client) TransferQuotas(ctx context.Context, from fleet.Stopped) error {
	used := from.UsedQuotas(time.Now())
	if len(used) == 0 {
		return nil
	}
	_, err := c.askLeader(ctx, fleet.Command{Op: fleet.OpAddUsed, Used: used})
	return err
}

// TransferPauses pauses the schedules that are paused in another fleet. It returns the names of those that this
// broker's fleet does not have.
func (c *Client) TransferPauses(ctx context.Context, from fleet.Stopped) (missing []string, err error) {
	paused := from.PausedSchedules(time.Now())
	if len(paused) == 0 {
		return nil, nil
	}
	var status fleet.Status
	answer, err := c.askLeader(ctx, fleet.Command{Op: fleet.OpStatus})
	if err == nil {
		err = json.Unmarshal(answer, &status)
	}
	for i := 0; err == nil && i < len(paused); i++ {
		old := &paused[i]
		if s := fleet.SameSchedule(status.Schedules, old); s == nil {
			missing = append(missing, old.Name)
		} else if s.Pause == nil {
			_, err = c.askLeader(ctx, fleet.Command{Op: fleet.OpPauseSchedule, On: s.Name, Reason: old.Pause.Reason, Until: old.Pause.Until})
		}
	}
	return missing, err
}

// askLeader waits for a leader that is busy or not yet elected. The command must be safe to repeat.
func (c *Client) askLeader(ctx context.Context, cmd fleet.Command) (json.RawMessage, error) {
	client, err := fleet.Dial(ctx, c.opts.Dialer)
	if err != nil {
		return nil, err
	}
	defer client.Close(ctx)
	answer, err := client.Leader(ctx, cmd)
	if err == nil && answer.Error != "" {
		return nil, errors.New(answer.Error)
	}
	return answer.Result, err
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
