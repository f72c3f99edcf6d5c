package amqp

import (
	"context"
	"errors"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// peekGrace is how long Peek has to return its messages after its context has ended.
const peekGrace = 5 * time.Second

// Peek returns up to n messages from the head of a queue and leaves them in the queue, as a
// [Taking] does that acks nothing. Their Tag says nothing.
func (a *Admin) Peek(ctx context.Context, name string, n int) ([]*broker.Delivery, error) {
	// Cutting the connection at once would return the messages in place.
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
