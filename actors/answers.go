package actors

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/outbox"
	"github.com/magne-actors/magne-actors/internal/restart"
)

// This file is how whoever has called a task, by naming a queue for the answer in its message,
// learns what has become of it. An answer goes beside the settlement of the delivery, which
// never waits for it: one that reaches nobody is dropped and counted.

// result is what a task has returned, or why that cannot be sent.
type result struct {
	raw     []byte
	missing string
}

// Return is for task.Return.
func (t *taskContext) Return(raw []byte, err error) {
	r := &result{raw: raw}
	if err != nil {
		r.missing = textOf(err)
	}
	t.result.Store(r)
}

// checkResult makes JSON of the result, on the goroutine of the task, since it may be large.
func (t *taskContext) checkResult(limit int) {
	if r := t.result.Load(); r != nil && r.missing == "" {
		t.Return(job.Result(r.raw, limit))
	}
}

// isCall reports whether somebody waits for the answer to x. Celery's clients name a queue in
// each message, and only its workers know what they want to find there.
func (x *run) isCall() bool {
	return x.message.ReplyTo != "" && x.generation.pool.Codec.Name() != "celery"
}

// answer tells the caller of x, which has ended for good, if there is one.
func (x *run) answer() {
	if p := x.generation.pool; x.isCall() {
		if a := answerTo(x); a != nil {
			p.send(p.broker, &outgoingAnswer{p, a})
		}
	}
}

// outcomeOf is what the caller of x is told, nil if a later step of the chain will tell.
func outcomeOf(x *run, id string) *job.Answer {
	v, r := &x.verdict, x.context.result.Load()
	if s := v.sequel; s != nil {
		if r = s.result; s.goesOn {
			return s.broken
		}
	}
	a := &job.Answer{ID: id, State: job.Done}
	if v.action == deadLetterIt || v.err != nil {
		a.State, a.Error = stateOf(v), failureOf(v)
	} else if r != nil {
		if a.Result = r.raw; r.missing != "" {
			a.Error = &job.Failure{Kind: job.KindResult, Message: r.missing}
		}
	}
	return a
}

func failureOf(v *verdict) *job.Failure {
	return &job.Failure{Kind: cmp.Or(v.kind, v.reason), Message: strings.TrimPrefix(clip(v.err), v.kind+": "), Reason: v.reason}
}

// answerTo is the answer to the caller of x, nil if there is none or it cannot be written.
func answerTo(x *run) *broker.Publication {
	d, id := x.message, x.message.MessageID
	if m := x.task.Load(); m != nil {
		id = cmp.Or(m.ID, id)
	}
	a := outcomeOf(x, id)
	if a == nil {
		return nil
	}
	body, err := a.Append(nil)
	if err != nil {
		return nil
	}
	p := &broker.Publication{RoutingKey: d.ReplyTo, Body: body}
	p.CorrelationID, p.ContentType, p.AppID = cmp.Or(d.CorrelationID, id), "application/json", "magne-actors"
	p.Timestamp = time.Now().Truncate(time.Second)
	return p
}

// stateOf is that of a task without a result.
func stateOf(v *verdict) string {
	switch v.reason {
	case reasonCancelled:
		return job.Cancelled
	case reasonExpired:
		return job.Expired
	}
	return job.Failed
}

const (
	// maxAnswers is how many may be unconfirmed. The session takes 1000 publications, so that
	// retries and dead letters have room, whatever becomes of the queues of callers.
	maxAnswers = 500
	// waitingAnswers may wait behind them.
	waitingAnswers = 1000
	// answerTime is how long one is worth sending. It is more than a session waits for a confirm.
	answerTime = time.Minute
	// lastAnswers is how long the end of the program waits for those that are under way.
	lastAnswers = time.Second
)

// outgoingAnswer is one on its way to the broker actor, and on to the broker.
type outgoingAnswer struct {
	pool        *pool
	publication *broker.Publication
}

// answers publishes them beside the copies of messages. It belongs to the broker actor.
type answers struct {
	out    *outbox.Outbox
	queue  chan *outgoingAnswer
	closed bool
	ended  chan struct{} // closed when run has ended
}

func newAnswers() *answers {
	return &answers{
		out:   outbox.New(outbox.Options{Window: maxAnswers, Backoff: restart.Backoff{Initial: time.Second, Max: 10 * time.Second}}),
		queue: make(chan *outgoingAnswer, waitingAnswers), ended: make(chan struct{}),
	}
}

// put never blocks.
func (a *answers) put(m *outgoingAnswer) {
	if !a.closed {
		select {
		case a.queue <- m:
			return
		default:
		}
	}
	m.ended(errors.New("too many others wait"))
}

// run publishes until close, and may wait for room.
func (a *answers) run() {
	defer close(a.ended)
	for m := range a.queue {
		ctx, cancel := context.WithTimeout(context.Background(), answerTime)
		err := a.out.Put(ctx, outbox.Batch{
			Publications: []*broker.Publication{m.publication},
			Done: func(o outbox.Answer) {
				cancel()
				m.ended(o.Err)
			},
		})
		if err != nil {
			cancel()
			m.ended(err)
		}
	}
}

// close takes no more.
func (a *answers) close() {
	if !a.closed {
		a.closed = true
		close(a.queue)
	}
}

// finish follows close and waits for those that were taken, for a moment.
func (a *answers) finish(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lastAnswers)
	defer cancel()
	select {
	case <-a.ended:
	case <-ctx.Done():
	}
	a.out.Close(ctx)
}

// directReplies is how the queues of RabbitMQ's direct reply-to are called. It returns what it
// has delivered to them.
const directReplies = "amq.rabbitmq.reply-to."

// ended counts it.
func (m *outgoingAnswer) ended(err error) {
	p := m.publication
	if err == nil || errors.Is(err, broker.ErrUnroutable) && strings.HasPrefix(p.RoutingKey, directReplies) {
		m.pool.counters.answered.Add(1)
		return
	}
	m.pool.counters.unanswered.Add(1)
	m.pool.log.Debug("the answer to a call is dropped", "reply_to", p.RoutingKey, "correlation_id", p.CorrelationID, "err", err)
}
