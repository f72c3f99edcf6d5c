package main

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/task"
)

// publisher publishes messages to one queue without waiting for each confirm.
type publisher struct {
	session     broker.Session
	queue       broker.Queue
	codec       task.Codec
	unconfirmed sync.WaitGroup
	failure     atomic.Pointer[error]
}

func newPublisher(ctx context.Context, url string, q broker.Queue, c task.Codec) (*publisher, error) {
	s, err := amqp.Dialer{URL: url}.Dial(ctx)
	if err != nil {
		return nil, err
	}
	return &publisher{session: s, queue: q, codec: c}, nil
}

func (p *publisher) publish(ctx context.Context, m *task.Message) error {
	raw, err := p.codec.Encode(m)
	if err != nil {
		return err
	}
	out := &broker.Publication{Exchange: p.queue.Exchange, RoutingKey: p.queue.BindingKey(), Body: raw.Body}
	out.ContentType = raw.ContentType
	out.MessageID = raw.MessageID
	out.Type = raw.Type
	out.Headers = raw.Headers
	out.ContentEncoding = raw.ContentEncoding
	out.CorrelationID = cmp.Or(raw.Properties, new(task.Properties)).CorrelationID
	return p.send(ctx, out)
}

func (p *publisher) send(ctx context.Context, out *broker.Publication) error {
	out.Persistent = p.queue.Durable
	p.unconfirmed.Add(1)
	err := p.session.Publish(ctx, out, p.confirmed)
	if err != nil {
		p.unconfirmed.Done()
	}
	return err
}

func (p *publisher) confirmed(err error) {
	if err != nil {
		p.failure.Store(new(err))
	}
	p.unconfirmed.Done()
}

// flush waits for all confirms, and returns an error if any message was not accepted.
func (p *publisher) flush(context.Context) error {
	p.unconfirmed.Wait()
	return *cmp.Or(p.failure.Load(), new(error))
}

func (p *publisher) close(ctx context.Context) error { return p.session.Close(ctx) }
