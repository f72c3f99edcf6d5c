package actors

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/outbox"
)

// This file decides when a burst is over; see Options.Burst.

const (
	emptyEvery   = 100 * time.Millisecond // how often burst mode checks for work
	emptyTimeout = 5 * time.Second
	// emptyChecks is how many checks in a row must find the queues empty. One is not enough, because a
	// message on its way from the broker is counted neither there nor here.
	emptyChecks = 2
	// burstPatience is how long burst mode waits for a queue that the broker refuses to let it
	// consume, and for an outbox that has begun to fail.
	burstPatience = 15 * time.Second
)

// watchBurst starts the shutdown when no job is left that could run now. It blocks until ctx ends.
//
// The pools and queues cannot all be read at the same moment, and a job may pass between them meanwhile.
// So the queues count as empty only if all pools were idle before and after, and received nothing.
func (s *System) watchBurst(ctx context.Context) error {
	var before burstState
	var idleSince time.Time
	empty := 0
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(emptyEvery):
		}
		now := s.burstState()
		switch {
		case !now.idle || !before.idle || now.delivered != before.delivered:
			idleSince = time.Now()
			empty = 0
		case empty == emptyChecks:
			for _, p := range now.working {
				p.log.Info("the queue is empty")
			}
			s.failed.send(errors.Join(now.failures, s.relays.leftBehind(idleSince)))
			<-ctx.Done()
		case s.noJobWaits(ctx, now, idleSince):
			empty++
		default:
			empty = 0
		}
		before = now
	}
}

// burstState describes the pools, except the one for requests, whose callers must not prolong a burst.
type burstState struct {
	idle      bool
	delivered int64
	working   []*pool // the pools that have not failed
	failures  error   // why the others have
}

func (s *System) burstState() burstState {
	// A reload removes a pool from the list while it replaces it.
	b := burstState{idle: len(s.changes) == 0}
	for _, p := range without(s.pools.all(), s.pools.requestPool()) {
		consumer := p.health.consumer.Load()
		startError := p.startError()
		switch gaveUp := p.gaveUp.Load(); {
		case gaveUp != nil:
			b.failures = errors.Join(b.failures, *gaveUp)
		case p.holdsJobs():
			b.idle = false
		case startError != nil:
			b.failures = errors.Join(b.failures, fmt.Errorf("pool %s has no worker left: %w", p.Name, startError))
		case consumer.state == LiveFailed && time.Since(consumer.since) > burstPatience:
			b.failures = errors.Join(b.failures, fmt.Errorf("pool %s: its queue %q cannot be consumed: %s", p.Name, p.Queue.Name, consumer.cause))
		case consumer.state != LiveConsuming, p.backlog.hasJobs.Load():
			b.idle = false
		default:
			b.working = append(b.working, p)
		}
		b.delivered += p.counters.delivered.Load()
	}
	return b
}

// holdsJobs reports whether a job waits in the pool, runs, or has unconfirmed follow-up messages. Only
// the ledger has the jobs that were acked early or have lost their delivery.
func (p *pool) holdsJobs() bool {
	found := p.inFlight() > 0
	if l := p.ledger.Load(); l != nil && !found {
		l.inspect(func(x *run) { found = found || x.state.Load() != stateAbandoned })
	}
	return found
}

// noJobWaits reports whether the outboxes, the job store, the spool and the queues have nothing for the
// working pools. It asks the queues last, because the others publish to them.
func (s *System) noJobWaits(ctx context.Context, b burstState, idleSince time.Time) bool {
	if len(b.working) == 0 && b.failures != nil {
		return true
	}
	if !s.relays.caughtUp(outboxCutoff(idleSince, time.Now())) || s.isFlushingSpool() {
		return false
	}
	for _, p := range b.working {
		ctx, cancel := context.WithTimeout(ctx, emptyTimeout)
		ready, err := p.burst(ctx, p.Queue.Name)
		cancel()
		if err != nil || ready > 0 {
			return false
		}
	}
	return true
}

// outboxCutoff returns the time after which each outbox must have been found empty. An outbox that has begun to fail
// must not keep the burst running. Its rows stay for the next run, and the burst ends with an error.
func outboxCutoff(idleSince, now time.Time) time.Time {
	if now.Sub(idleSince) > burstPatience {
		return time.Time{}
	}
	return idleSince
}

// leftBehind returns an error for each outbox for which the burst has stopped waiting.
func (r *relaySet) leftBehind(idleSince time.Time) (err error) {
	for key, name := range r.Range {
		if relay, ok := key.(*outbox.Relay); ok && !relay.CaughtUp(idleSince) && time.Since(idleSince) > burstPatience {
			err = errors.Join(err, fmt.Errorf("outbox %s could not be emptied within %v, and its rows stay in the table: check its database, and run the burst again", name, burstPatience))
		}
	}
	return err
}

// isFlushingSpool reports whether the spool has messages that the broker may accept now.
func (s *System) isFlushingSpool() bool {
	if s.opts.Spool == nil || s.status.accepts() != nil {
		return false
	}
	stats := s.opts.Spool.Stats()
	return stats.Messages > stats.Retrying
}
