package messages

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/dlq"
)

// Transfer moves messages from the queues of another broker to the same queues of this one. Delayed jobs keep
// their due times. A message is removed only after its copy has been confirmed.
//
// choose returns nil for a message that must stay, and otherwise a function to call when it has been moved. A
// message also stays if this broker lacks its queue, or if its headers are unreadable.
func (c *Client) Transfer(ctx context.Context, from *Client, queues []string, choose func(queue string, d *broker.Delivery) (moved func())) error {
	mv, err := c.newMover(ctx, 0)
	if err != nil {
		return err
	}
	defer mv.close()
	var delays delayqueue.Declarer
	exists := map[string]bool{}
	for _, queue := range queues {
		pending := map[uint64]func(){}
		_, err := from.scan(ctx, queue, func(t *amqp.Taking, d *broker.Delivery, l *dlq.Letter) error {
			moved := choose(queue, d)
			p, destination := transferred(d, l, queue)
			if moved == nil || p == nil {
				t.Pass(d.Tag)
				return nil
			}
			if err := c.lookUp(ctx, exists, destination); err != nil || !exists[destination] {
				t.Pass(d.Tag)
				return err
			}
			if _, delayed := delayqueue.Delayed(p); delayed { // on a new broker, this takes longer than a confirm may
				if err := delays.Declare(ctx, mv.session, destination, delayqueue.DelayOf(p)); err != nil {
					return err
				}
			}
			pending[d.Tag] = moved
			mv.onConfirm = func(tag uint64) error {
				defer delete(pending, tag)
				return ackIn(t)(tag, pending[tag])
			}
			return mv.publish(ctx, d.Tag, p)
		}, mv.finish)
		if err != nil {
			return err
		}
	}
	return nil
}

// lookUp notes in exists whether the broker has a queue.
func (c *Client) lookUp(ctx context.Context, exists map[string]bool, queue string) error {
	if _, known := exists[queue]; known {
		return nil
	}
	_, err := c.admin.Queue(ctx, queue)
	exists[queue] = err == nil
	if errors.Is(err, amqp.ErrNoQueue) {
		return nil
	}
	return err
}

// transferred returns the copy of a message from queue, and the queue in which it arrives. The copy is nil
// if the headers are unreadable.
func transferred(d *broker.Delivery, l *dlq.Letter, queue string) (p *broker.Publication, destination string) {
	if l.Unreadable {
		return nil, ""
	}
	if m, ok := readDelayed(d, l); ok && strings.HasPrefix(queue, delayqueue.QueuePrefix) {
		delay, _, _ := delayqueue.Parse(d.RoutingKey)
		due := cmp.Or(m.Due, new(time.Now().Add(delay))) // without a due time, it must not be early
		p, _ = dlq.Again(d, m.Queue)
		delayqueue.Postpone(p, m.Queue, *due, time.Now())
		return p, m.Queue
	}
	if isDeadQueue(queue) {
		p, _ = dlq.Copy(d, queue)
		return p, queue
	}
	p, _ = dlq.Again(d, queue)
	p.Expiration = d.Expiration
	return p, queue
}
