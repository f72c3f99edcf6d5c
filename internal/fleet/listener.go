package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// This file lets commands reach the scheduled jobs of an instance that has not joined the fleet. Joining only for
// that would take a connection, send messages while idle, and could make the instance the leader of other applications.

// Listen answers OpDeferred on a session that the caller owns. It blocks until ctx ends, stop is closed or the broker
// ends its consumer. It returns an error only if it cannot start.
func (m *Member) Listen(ctx context.Context, on broker.Session, h DeferredHandler, stop <-chan struct{}) error {
	l := &link{Session: on}
	defer l.closeInbox(ctx)
	err := l.Apply(ctx, broker.Topology{Exchanges: Topology().Exchanges})
	if err != nil && !errors.Is(err, broker.ErrForbidden) { // another user may have declared the exchange
		return err
	}
	if err := l.listen(ctx, m.id, keyListeners); err != nil {
		return err
	}
	for {
		select {
		case d, ok := <-l.inbox.Deliveries():
			if !ok {
				return nil
			}
			_ = l.inbox.Settle(d.Tag, broker.Ack) // without acks the broker would stop delivering
			if r := listenerRequest(d); r != nil {
				a := answer{Answer: Answer{ID: m.id, Identity: m.opts.Identity}}.with(h.HandleDeferred(ctx, *r))
				_ = l.Publish(ctx, a.to(d), func(error) {}) // only the client needs the reply
			}
		case <-stop:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// listenerRequest returns the part of a request that concerns scheduled jobs, or nil for any other message.
func listenerRequest(d *broker.Delivery) *DeferredRequest {
	var c command
	if misrouted(d) || !isID(d.ReplyTo) || json.Unmarshal(d.Body, &c) != nil || !c.isDeferred() {
		return nil
	}
	return &DeferredRequest{Scheduled: true, List: c.Deferred.List, Delete: c.Deferred.Delete}
}

func (l *link) closeInbox(ctx context.Context) {
	if l.inbox == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = l.inbox.Close(ctx) // otherwise the broker deletes the queue with the connection
}

// Listeners returns the replies of the instances in Listen to a DeferredRequest without a subject. Their number is
// unknown, so it waits for at least ShortPatience, unless there is none.
func (c *Client) Listeners(ctx context.Context) ([]Answer, error) {
	p, err := c.ask(ctx, command{Command: Command{Op: OpDeferred, Deferred: new(DeferredRequest)}, key: keyListeners})
	if errors.Is(err, ErrNobody) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return p.replies().Answers, nil
}
