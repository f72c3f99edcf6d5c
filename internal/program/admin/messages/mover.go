package messages

import (
	"cmp"
	"context"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
)

// maxUnconfirmed is how many copies may wait for the broker's confirm at the same time.
const maxUnconfirmed = 256

// mover publishes copies of messages and calls onConfirm for each copy that the broker confirms.
// It is not safe for concurrent use, like the amqp.Taking on which onConfirm acks the originals.
type mover struct {
	session   broker.Session
	outbox    *sendqueue.Queue
	limiter   rateLimiter
	onConfirm func(tag uint64) error // called in the goroutine that calls publish and finish
	close     func()

	results   chan publishResult // written by the outbox; has room for all pending copies
	pending   int                // copies without a result yet
	confirmed int
	failed    int
	err       error // the first failure
}

type publishResult struct {
	tag uint64
	err error
}

// newMover opens a connection for publishing, with at least interval between two copies. The
// caller must call close.
func (c *Client) newMover(ctx context.Context, interval time.Duration) (*mover, error) {
	session, err := c.opts.Dialer.Dial(ctx)
	if err != nil {
		return nil, c.dialError(err)
	}
	m := &mover{
		session: session,
		outbox:  sendqueue.New(sendqueue.Options{Once: true, StallTimeout: gracePeriod}),
		limiter: rateLimiter{interval: interval},
		results: make(chan publishResult, maxUnconfirmed),
	}
	m.outbox.Use(session)
	m.close = func() {
		m.outbox.Close(c.ctx)
		_ = session.Close(c.ctx) // finish has already waited for all confirms
	}
	return m, nil
}

// publish waits for the rate limit and then publishes one copy. Meanwhile it handles the results
// of earlier copies. After an error the caller must not publish again.
func (m *mover) publish(ctx context.Context, tag uint64, p *broker.Publication) error {
	if err := m.await(ctx); err != nil {
		return err
	}
	return m.put(ctx, tag, p)
}

// put is publish for a caller that has called await itself.
func (m *mover) put(ctx context.Context, tag uint64, p *broker.Publication) error {
	err := m.outbox.Put(context.WithoutCancel(ctx), sendqueue.Batch{
		Publications: []*broker.Publication{p},
		Done:         func(a sendqueue.Result) { m.results <- publishResult{tag, a.Err} },
	})
	if err == nil {
		m.pending++
	}
	return err
}

// await handles results until both the rate limit and maxUnconfirmed allow another copy.
func (m *mover) await(ctx context.Context) error {
	timer := time.NewTimer(m.limiter.next(time.Now()))
	defer timer.Stop()
	due := timer.C
	for due != nil || m.pending == maxUnconfirmed {
		select {
		case <-due:
			due = nil
		case r := <-m.results:
			m.handle(r)
		case <-ctx.Done():
			return ctx.Err()
		}
		if m.err != nil {
			return m.err
		}
	}
	return nil
}

func (m *mover) handle(r publishResult) {
	m.pending--
	err := MarkLost(r.err)
	if err == nil {
		if err = m.onConfirm(r.tag); err == nil {
			m.confirmed++
			return
		}
	}
	m.failed++
	if m.err == nil {
		m.err = err
	}
}

// finish waits for the results of all pending copies. It returns the first failure of a copy, or
// else err. It is a finishFunc, and does nothing on the nil mover of a dry run.
func (m *mover) finish(_ *amqp.Taking, err error) error {
	if m == nil {
		return err
	}
	for m.pending > 0 {
		m.handle(<-m.results)
	}
	return cmp.Or(m.err, err)
}

// rateLimiter spaces events evenly.
type rateLimiter struct {
	interval time.Duration // 0 means no limit
	due      time.Time
}

// next returns how long to wait before the next event. A pause does not allow a burst after it.
func (r *rateLimiter) next(now time.Time) time.Duration {
	if r.due.Before(now) {
		r.due = now
	}
	wait := r.due.Sub(now)
	r.due = r.due.Add(r.interval)
	return wait
}
