package amqp

import (
	"context"
	"errors"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// peekGrace is how long Peek may take to requeue its messages after its context has ended.
const peekGrace = 5 * time.Second

// Peek returns up to n messages from the head of a queue and leaves them in the queue, like a
// [Taking] that acks nothing. The Tag of the returned deliveries cannot be used.
func (a *Admin) Peek(ctx context.Context, name string, n int) ([]*broker.Delivery, error) {
	// Delay the cancellation. Closing the connection immediately would requeue the messages in place,
	// which counts towards their delivery limit.
	hard, cut := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cut(nil)
	defer context.AfterFunc(ctx, func() { time.AfterFunc(peekGrace, func() { cut(context.Cause(ctx)) }) })()
	t, err := a.Take(hard, name)
	if err != nil {
		return nil, err
	}
	t.Most = min(n, t.Ready)
	var got []*broker.Delivery
	for len(got) < t.Most {
		var d *broker.Delivery
		if err = context.Cause(ctx); err == nil {
			d, err = t.Next()
		}
		if d == nil {
			break
		}
		t.Pass(d.Tag)
		got = append(got, d)
	}
	if err == nil {
		err = t.KeepOrder(ctx)
	}
	return got, errors.Join(err, t.Close())
}
