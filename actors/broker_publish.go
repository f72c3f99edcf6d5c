package actors

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/chans"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file passes retries, dead letters, child jobs and replies to the broker or the spool. Each
// request gets one attempt, because the router decides what to do about a failure.

// onPublish never blocks.
func (b *brokerActor) onPublish(m *publish) {
	answer := func(a sendqueue.Result) {
		m.pool.toRouter(&published{run: m.run, reply: m.reply, err: a.Err, errs: a.Errs, release: a.Release})
	}
	err := b.sends.Put(context.Background(), sendqueue.Batch{
		Publications: m.what, DeclareDelays: m.declareDelays, Refused: m.tries, NoSpool: m.reply,
		Before: func(ctx context.Context, s broker.Session) error { return b.prepare(ctx, s, m) },
		Done:   answer,
	})
	if err != nil {
		answer(sendqueue.Result{Err: err, Errs: slices.Repeat([]error{err}, len(m.what))})
	}
}

// failedPrepare records a failure to declare the delay queues.
type failedPrepare struct {
	pool *pool
	at   time.Time
	err  error
}

// prepare declares the delay queues if a publication needs them. That may take long, and
// all other publications wait meanwhile. Requests made before a failure therefore get the same error
// instead of trying again.
func (b *brokerActor) prepare(ctx context.Context, s broker.Session, m *publish) error {
	if m.consumer != nil && chans.IsClosed(m.consumer.Done()) { // whoever receives the redelivery will publish the message
		return broker.ErrStale
	}
	if !m.delayed {
		return nil
	}
	last := b.unprepared.Load()
	if m.pool.declaresDelays() && last != nil && m.asked.Before(last.at) {
		affectsPool := last.pool == m.pool || errors.Is(last.err, context.DeadlineExceeded)
		if affectsPool {
			return last.err
		}
	}
	err := m.pool.prepare(ctx, s, m.pool.queueAfterDelay(m.what[0].Priority), delayqueue.DelayOf(m.what[0]))
	if err != nil {
		b.unprepared.Store(&failedPrepare{m.pool, time.Now(), err})
	}
	return err
}

const (
	// spoolAfter is how long a message waits for a broker that blocks publishers before it goes to
	// the spool. A brief alarm then causes no disk writes.
	spoolAfter = 2 * time.Second
	// spoolDrain is how long a shutdown waits for the spool to be published. The rest stays on disk
	// for the next start.
	spoolDrain = 3 * time.Second
)

// blockedFor reports whether the broker has been blocking publishers for at least spoolAfter.
func blockedFor(s broker.Session, now time.Time) bool {
	_, since := s.Blocked()
	return !since.IsZero() && now.Sub(since) >= spoolAfter
}

// isSpooled reports whether the spool has the message, and not the broker.
func (m *published) isSpooled() bool { return m.release != nil }

// resolveSpool tells the spool, if it holds the message of m, whether the original delivery was acked. If
// it was not, the spool discards the message, because the broker redelivers the original.
func (m *published) resolveSpool(acked bool) {
	if m.isSpooled() {
		m.release(acked)
	}
}

// inspectSpool shows the spool on the node of the broker.
func inspectSpool(s broker.Spool, n *supervisor.Node) {
	st := s.Stats()
	n.Spool = &supervisor.Spool{
		Messages: st.Messages, Held: st.Held, Retrying: st.Retrying, Bytes: st.Bytes, MaxBytes: st.MaxBytes,
		Published: st.Published, Refused: st.Refused, Damaged: st.Damaged, LastError: st.LastError,
	}
	if !st.Oldest.IsZero() {
		n.Spool.Oldest = &st.Oldest
	}
}

// drainSpool publishes the spooled messages before the session is closed, as far as time allows.
func (c *connection) drainSpool(ctx context.Context, session broker.Session) {
	n := c.spool.Stats().Messages
	if n == 0 {
		return
	}
	if session != nil && !blockedFor(session, time.Now()) {
		c.log.Info("publishing the messages in the spool", "messages", n)
		ctx, cancel := context.WithTimeout(ctx, spoolDrain)
		defer cancel()
		_, _ = c.spool.Drain(ctx, session) // any remaining messages are logged below
	}
	if left := c.spool.Stats(); left.Messages > 0 {
		c.log.Warn("messages stay in the spool, the next start publishes them", "messages", left.Messages, "bytes", left.Bytes, "err", left.LastError)
	} else {
		c.log.Info("the spool is empty")
	}
}
