package publisher

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"github.com/google/uuid"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task"
)

// TaskError is returned by Call when the task ended without a result.
type TaskError struct {
	ID string // message id of the job
	// State is "failed" or "cancelled" if the message became a dead letter, "expired" if the task was
	// not run, or "done" if the task succeeded but its result could not be sent.
	State string
	// Kind is the error's kind (see task.ErrorKind), Message is its text, and Reason is the
	// dead-letter reason.
	Kind, Message, Reason string
}

// Error returns the job's id and state, with the error's kind and message.
func (e *TaskError) Error() string {
	text := e.Kind
	if e.Message != "" && e.Message != e.Kind {
		text += ": " + e.Message
	}
	if e.State == job.Done {
		return fmt.Sprintf("job %s is done, but has no result: %s", e.ID, text)
	}
	return fmt.Sprintf("job %s %s: %s", e.ID, past(e.State), text)
}

func past(state string) string {
	switch state {
	case job.Cancelled:
		return "was cancelled"
	case job.Expired:
		return "has expired"
	case "dropped":
		return "was dropped"
	}
	return "has failed"
}

// Call publishes a job like Send, and waits until it has finished, including all retries, or ctx
// ends. It returns the task's result, which may be nil. The error is one of:
//   - a [*TaskError], if the task ended without a result;
//   - an [*Error], as from [Publisher.Publish], if the job was not published or may not have been;
//   - an error that wraps ctx's error or [ErrClosed], if the job was published but no reply arrived.
//
// In the last case the task may still run. Set m.Expires to drop a job that has not started in time.
//
// The first Call creates a reply queue, magne.v1.reply.*, which expires a minute after the Publisher
// is closed. Do not use Call inside a task to run another task of the same pool: the pool deadlocks
// once all its workers are waiting.
func (p *Publisher) Call(ctx context.Context, queue string, m *task.Message, opts ...TaskOption) (json.RawMessage, error) {
	return p.CallTo(ctx, broker.Queue{Name: queue}, m, opts...)
}

// CallTo is like Call, but routes the job through the exchange of q, as SendTo does.
func (p *Publisher) CallTo(ctx context.Context, q broker.Queue, m *task.Message, opts ...TaskOption) (json.RawMessage, error) {
	out, err := p.Task(q, m, opts...)
	if err != nil {
		return nil, err
	}
	end := p.tracer.Send(ctx, q.Name, m.Name, out)
	c, err := p.Begin(ctx, out)
	end(err)
	if err != nil {
		return nil, err
	}
	return c.Result(ctx)
}

// Call is a request that [Publisher.Begin] has published. Use Result to wait for its reply.
type Call struct {
	id     string
	reply  <-chan *broker.Delivery
	forget func()
	closed <-chan struct{}
}

// Begin publishes the job m like Publish, with ReplyTo and CorrelationID set, and does not wait for
// the reply.
func (p *Publisher) Begin(ctx context.Context, m *broker.Publication) (*Call, error) {
	with := *m
	with.MessageID = cmp.Or(m.MessageID, uuid.NewString())
	p.dialer.begin() //nolint:contextcheck // a session outlasts the call that needs it first
	replies := p.dialer.replies
	replies.want()
	if err := replies.await(ctx, p.out.Done()); err != nil {
		return nil, &Error{MessageID: with.MessageID, Err: fmt.Errorf("not published, because the reply queue is not available: %w", err)}
	}
	if job.NamesItsSender(m.Type) {
		with.User, _ = p.dialer.user.Load().(string)
	}
	with.ReplyTo = replies.queue
	with.CorrelationID = uuid.NewString()
	c := &Call{id: with.MessageID, closed: p.out.Done()}
	c.reply, c.forget = replies.expect(with.CorrelationID)
	if err := p.Publish(ctx, &with); err != nil {
		c.forget()
		return nil, err
	}
	return c, nil
}

// Result waits for the reply and returns the task's result. Call it exactly once.
func (c *Call) Result(ctx context.Context) (json.RawMessage, error) {
	defer c.forget()
	select {
	case d := <-c.reply:
		return resultOf(c.id, d)
	case <-ctx.Done():
		return nil, fmt.Errorf("publisher: no reply to job %s: it is still queued or running "+
			"(tasks that call their own pool can occupy all its workers): %w", c.id, ctx.Err())
	case <-c.closed:
		return nil, fmt.Errorf("publisher: no reply to job %s: %w", c.id, ErrClosed)
	}
}

func resultOf(id string, d *broker.Delivery) (json.RawMessage, error) {
	a, err := job.ReadReply(d.Body)
	if err != nil {
		return nil, fmt.Errorf("publisher: job %s: %w", id, err)
	}
	if a.Error == nil && a.State == job.Done {
		return a.Result, nil
	}
	e := &TaskError{ID: id, State: a.State}
	if a.Error != nil {
		e.Kind = a.Error.Kind
		e.Message = a.Error.Message
		e.Reason = a.Error.Reason
	}
	return nil, e
}
