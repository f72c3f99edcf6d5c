package actors

import (
	"context"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
)

// This file passes retries, dead letters, child jobs and replies to the broker or the spool. Each
// request gets one attempt, because the router decides what to do about a failure.

// onPublish never blocks.
func (b *brokerActor) onPublish(m *publish) {
	answer := func(a sendqueue.Result) {
		m.pool.toRouter(&published{run: m.run, err: a.Err, errs: a.Errs, release: a.Release})
	}
	err := b.outbox.Put(context.Background(), sendqueue.Batch{
		Publications: m.what, DeclareDelays: m.declareDelays, Refused: m.run.tries, NoSpool: m.reply,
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

// prepare declares the delay queues if a publication needs them. It may block for applyTimeout, and
// all other publications wait meanwhile. Requests made before a failure therefore get the same error
// instead of trying again.
func (b *brokerActor) prepare(ctx context.Context, s broker.Session, m *publish) error {
	if m.consumer != nil && isDone(m.consumer.Done()) { // whoever receives the redelivery will publish the message
		return broker.ErrStale
	}
	if !m.run.delayed {
		return nil
	}
	last, declares := b.unprepared.Load(), m.pool.Queue.Declare == broker.DeclareCreate
	if declares && last != nil && m.asked.Before(last.at) && (last.pool == m.pool || !m.pool.ladder.declared.Load()) {
		return last.err
	}
	err := m.pool.prepare(ctx, s)
	if err != nil {
		b.unprepared.Store(&failedPrepare{m.pool, time.Now(), err})
	}
	return err
}
