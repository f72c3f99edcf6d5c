package actors

import (
	"context"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
)

// This file is how the copies of messages (retries, dead letters) and the jobs of tasks get to
// the broker, or into the spool. Each has one try: the router knows better what
// to do about a refusal.

// onPublish never blocks.
func (b *brokerActor) onPublish(m *publish) {
	answer := func(a sendqueue.Result) {
		m.pool.toRouter(&published{run: m.run, err: a.Err, errs: a.Errs, release: a.Release})
	}
	err := b.outbox.Put(context.Background(), sendqueue.Batch{
		Publications: m.what, DeclareDelays: m.pave, Refused: m.run.tries, NoSpool: m.reply,
		Before: func(ctx context.Context, s broker.Session) error { return b.prepare(ctx, s, m) },
		Done:   answer,
	})
	if err != nil {
		answer(sendqueue.Result{Err: err, Errs: slices.Repeat([]error{err}, len(m.what))})
	}
}

// failedPrepare is a prepare that failed.
type failedPrepare struct {
	pool *pool
	at   time.Time
	err  error
}

// prepare does what must be done before a publication. It may block for applyTimeout, and all
// other publications wait meanwhile. So those that were asked for before it failed get its
// error, and do not try the same again.
func (b *brokerActor) prepare(ctx context.Context, s broker.Session, m *publish) error {
	if m.consumer != nil && isDone(m.consumer.Done()) { // whoever gets its delivery now publishes the copy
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
