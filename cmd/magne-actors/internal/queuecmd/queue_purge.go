package queuecmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/ladder"
)

// longestDeferral is the longest time for which fair queuing defers a task. The delay queues for
// longer times, which may hold very many messages, need not be read for a purge.
const longestDeferral = 10 * time.Minute

// purge empties a queue, including the part of its backlog that fair queuing has moved to the
// delay queues.
func purge(ctx context.Context, q *connect.Broker, name string) (*changed, error) {
	n, err := q.Admin.Purge(ctx, name)
	if err != nil {
		return nil, err
	}
	c := &changed{Name: name, Messages: n}
	if own := poolOfQueue(q, name); own != nil && own.Fair.By == "" || strings.HasPrefix(name, amqp.DeadQueue("")) {
		return c, nil
	}
	c.Deferred, err = dropDeferred(ctx, &browser{Broker: q, ctx: ctx}, name)
	if err == nil && c.Deferred > 0 { // others have become due meanwhile
		n, err = q.Admin.Purge(ctx, name)
		c.Messages += n
	}
	if err != nil {
		return c, exit.Failed(exit.CodeError, fmt.Errorf("messages that fair queuing has deferred may be left: %w", err),
			"run the command again; a longer --timeout helps if there are very many")
	}
	return c, nil
}

// dropDeferred removes the deferred messages of a queue from the delay queues, in the order in
// which a message passes through them.
func dropDeferred(ctx context.Context, br *browser, queue string) (dropped int, err error) {
	drop := func(t *amqp.Taking, d *broker.Delivery, l *dlq.Letter) error {
		if w, ok := readWaiting(d, l); !ok || w.Queue != queue || w.Kind != KindDeferred {
			return nil
		}
		dropped++
		return t.Ack(d.Tag)
	}
	for level := ladder.Levels - 1; level >= 0; level-- {
		for digit := 15; digit > 0; digit-- {
			if ladder.Wait(level, digit) > longestDeferral {
				continue
			}
			name := ladder.DelayQueue(level, digit)
			counts, err := br.Admin.Queue(ctx, name)
			if errors.Is(err, amqp.ErrNoQueue) || errors.Is(err, broker.ErrDenied) {
				return dropped, nil // nothing was ever delayed, or this user has nothing to do with delays
			}
			if err == nil && counts.Ready > 0 {
				_, err = br.scan(ctx, name, drop, nil)
			}
			if err != nil {
				return dropped, err
			}
		}
	}
	return dropped, nil
}
