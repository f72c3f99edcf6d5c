package publisher

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/ladder"
	"github.com/magne-actors/magne-actors/task"
)

// MaxDelay is the longest wait of a delayed task: a leap year.
const MaxDelay = ladder.MaxDelay

// TaskOption is [In] or [At].
type TaskOption func(due *time.Time, now time.Time)

// In has a task run after a time, at most MaxDelay, counted from the call of Task or
// Send. It waits on the broker, see docs/delays.md. 0 and less is no delay.
func In(after time.Duration) TaskOption {
	return func(due *time.Time, now time.Time) {
		if *due = now.Add(after); after <= 0 {
			*due = time.Time{}
		}
	}
}

// At has a task run at a moment, by the clock of this machine. It waits on the broker.
// What is due already is published at once.
func At(moment time.Time) TaskOption {
	return func(due *time.Time, _ time.Time) { *due = moment }
}

// Task makes the publication that brings m to a queue: by the exchange and key of q, if
// it has one, and by its name otherwise, as where the exchange has an ExchangeKind and may
// lead to other queues, too. The publication is persistent. A missing id is
// made up; m is not changed. A delayed task has the ladder of delays declared when it
// is published, where that is missing and the user may. The error says what cannot be
// sent: it wraps [broker.ErrInvalid].
func (p *Publisher) Task(q broker.Queue, m *task.Message, opts ...TaskOption) (*broker.Publication, error) {
	if err := p.checkPriority(q, m.Priority); err != nil {
		return nil, fmt.Errorf("publisher: %w: task %q: %w", broker.ErrInvalid, m.Name, err)
	}
	with := *m
	if with.ID == "" {
		with.ID = uuid.NewString()
	}
	now := time.Now()
	out, err := job.Publication(p.o.Codec, q.Name, &with, now)
	if err != nil {
		return nil, fmt.Errorf("publisher: %w: task %q as %s: %w", broker.ErrInvalid, m.Name, p.o.Codec.Name(), err)
	}
	if q.Exchange != "" && q.ExchangeKind == "" {
		out.Exchange, out.RoutingKey = q.Exchange, q.BindingKey()
	}
	out.AppID = p.o.AppID
	var due time.Time
	for _, option := range opts {
		option(&due, now)
	}
	if begin := later(due, now); !m.Expires.IsZero() && !begin.Before(m.Expires) {
		return nil, fmt.Errorf("publisher: %w: task %q may begin at %s, and expires before that, at %s", broker.ErrInvalid, m.Name,
			begin.UTC().Format(time.RFC3339), m.Expires.UTC().Format(time.RFC3339))
	}
	if due.IsZero() {
		return out, nil
	}
	if err := job.Postpone(out, q.Name, due, now); err != nil {
		return nil, fmt.Errorf("publisher: %w: %w", broker.ErrInvalid, err)
	}
	return out, nil
}

// checkPriority holds a priority against what q or Options.Declare say of the queue. Of one
// that is only named, or taken as it is, nothing is known.
func (p *Publisher) checkPriority(q broker.Queue, priority uint8) error {
	if priority == 0 {
		return nil
	}
	for _, known := range append([]broker.Queue{q}, p.o.Declare...) {
		if known.Name == q.Name && (known.MaxPriority() > 0 || known.Args != nil && known.Declare != broker.DeclarePassive) {
			return known.CheckPriority(int(priority))
		}
	}
	return nil
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Send publishes a task to the queue of that name and waits as Publish does. It is for
// queues that the default exchange leads to, which are all; see Task for another way.
func (p *Publisher) Send(ctx context.Context, queue string, m *task.Message, opts ...TaskOption) error {
	return p.SendTo(ctx, broker.Queue{Name: queue}, m, opts...)
}

// SendTo publishes a task to a queue by its exchange, as Task does, and waits as
// Publish does.
func (p *Publisher) SendTo(ctx context.Context, q broker.Queue, m *task.Message, opts ...TaskOption) error {
	out, err := p.Task(q, m, opts...)
	if err != nil {
		return err
	}
	return p.Publish(ctx, out)
}
