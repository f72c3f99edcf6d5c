package actors

import (
	"context"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/actors/internal/credit"
	"github.com/magne-actors/magne-actors/actors/internal/redelivery"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/supervisor"
)

// router owns every delivery of a pool from its arrival to its settlement: it
// gives it to the least loaded worker, and it alone decides whether the delivery
// is acked, handed back, retried or dead-lettered. This file is its life and the way from
// the arrival to a worker; settle.go is what follows the end of a run.
type router struct {
	pool     *pool
	self     *actor.PID
	cancel   context.CancelCauseFunc // of the context of all tasks
	ledger   *ledger
	workers  *dispatcher
	copies   copies
	pace     pace
	overflow overflow

	sweeping  bool // a sweep is due
	draining  bool
	closed    bool  // no more arrivals will come
	cancelled error // why running tasks were cancelled
}

func (r *router) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *arrivals:
		r.onArrivals(m)
	case *finished:
		r.onFinished((*run)(m))
	case *settleEarly:
		r.onSettleEarly((*run)(m))
	case *published:
		r.onPublished(m)
		r.checkStopped(ctx)
	case *publishDue:
		if r.ledger.has(m.run) && m.run.timer != nil {
			r.copies.publish(m.run)
		}
	case *republishLate:
		r.runAnyway(m.run, errNotConfirmed)
	case *consumerLost:
		r.onConsumerLost(m.from)
		r.checkStopped(ctx)
	case *workerUp, *workerDown, *workerAble:
		r.workers.hear(m)
		r.dispatch()
	case *sweep:
		r.onSweep()
	case *turnDue:
		r.dispatch()
	case *checkAges:
		r.overflow.refresh(m.old / 2)
		m.check(r.pool, r.ledger)
	case *handBack:
		r.onHandBack(m)
	case *limits:
		r.pool.generation.Load().watermark.Set(m.high, m.low)
		r.pool.results.memory.Resize(redelivery.RecentFor(m.high))
	case *lookAtPace:
		r.pace.look()
	case *burstOver:
		r.onBurstOver(ctx)
	case *drain:
		r.onDrain()
	case *intakeClosed:
		r.closed = true
		r.checkDrained()
	case *cancelTasks:
		r.onCancelTasks(m)
	case *handBackAll:
		r.onHandBackAll()
	case *supervisor.Drain:
		r.onStop(ctx)
	case *stopNow:
		r.pool.log.Warn("stopping without the broker's answer to copies of messages: their tasks may run twice", "copies", len(r.copies.unanswered))
		supervisor.Quit(ctx, nil)
	case *actor.Started:
		r.onStarted(ctx.Self())
	case *actor.Stopping:
		r.onStopping()
	}
}

func (r *router) tell(message any) { r.pool.system.Send(r.self, message) }

func (r *router) onStarted(self *actor.PID) {
	r.self = self
	ctx, cancel := context.WithCancelCause(context.Background())
	r.cancel = cancel
	limits := r.pool.limits.Load()
	old := r.pool.generation.Swap(&generation{r.pool, credit.NewWatermark(limits.high, limits.low), ctx})
	if old != nil {
		r.pool.pauses.Add(old.watermark.Pauses())
	}
	r.pool.backlog.Store(0)
	r.pool.throttle.waiting.Store(0)
	r.pool.up.Store(0)
	r.pool.noWorkers.Store(true)
	r.pool.orphans.Store(0)
	r.pool.openCopies.set(0)
	r.ledger = newLedger()
	r.workers = newDispatcher(r.pool, r.ledger)
	r.pace = pace{pool: r.pool, workers: r.workers, tell: r.tell}
	r.pace.watch()
	r.copies = copies{pool: r.pool, ledger: r.ledger, tell: r.tell, refusals: map[string]refusal{}}
	r.overflow = overflow{pool: r.pool, workers: r.workers, copies: &r.copies, keys: map[laneID]*credit.Spacing{}}
	if before := r.pool.ledger.Swap(r.ledger); before != nil {
		before.each(r.takeOver)
	}
}

// takeOver enters a run of the router before us whose task still runs. Its deliveries are
// lost and its context has ended. When its message comes again, the delivery joins the run,
// as after the loss of a connection.
func (r *router) takeOver(x *run) {
	if x.stage != assigned || x.state.Load() == stateRevoked {
		return
	}
	x.deliveries, x.stage = nil, unknown // the new ledger has not counted it yet
	r.ledger.add(x)
	r.ledger.move(x, assigned)
	r.workers.take(x.worker)
	r.setOrphan(x, !x.early)
	x.until = time.Now().Add(r.pool.AbandonAfter)
	r.sweepAt(x.until)
}

// onStopping leaves the deliveries to the broker actor, which closes their consumer when
// the router goes down: they are lost to us. What a worker has not begun it must not begin
// any more, since the message comes again.
func (r *router) onStopping() {
	r.cancel(errReplaced)
	r.pool.crashes.alone.CompareAndSwap(r.pool, nil)
	if r.ledger.len() > 0 {
		r.pool.crashes.lostConsumer.Store(true)
	}
	r.ledger.each(func(x *run) {
		if x.timer != nil {
			x.timer.Stop()
		}
		r.pool.counters.lost.Add(int64(len(x.deliveries)))
		revoked := x.state.CompareAndSwap(stateQueued, stateRevoked)
		if revoked && x.stage == assigned {
			r.pool.throttle.leave(x)
		}
		switch x.stage {
		case onHold, publishing:
			r.pool.results.unsettled(x)
		case waiting, assigned, unknown:
			if revoked {
				r.pool.results.notRun(x)
			}
		}
	})
}

func (r *router) onArrivals(m *arrivals) {
	if r.copies.unanswered != nil {
		return // we stop; they return to the queue with the consumer
	}
	n := int64(len(m.runs))
	r.pool.counters.delivered.Add(n)
	number := r.pool.numbers.Add(n) - n
	for _, x := range m.runs {
		number++
		x.number, x.deaths = number, r.pool.deathsUnder(x.message)
		x.deliveries[0].from.open++
		// A consumer of the router before us may deliver until it is closed; the
		// context of its tasks has ended already.
		old := x.generation != r.pool.generation.Load()
		if !old && r.isDuplicate(x) {
			continue
		}
		r.ledger.add(x)
		if old || !r.takes() {
			r.settle(x, broker.Requeue)
			continue
		}
		r.pool.throttle.noteKey(x)
		if r.copies.screen(x) {
			r.workers.lineOf(x).push(x)
		}
	}
	r.dispatch()
}

// takes reports whether tasks are begun for now.
func (r *router) takes() bool { return !r.draining && r.pool.heldBy() == "" }

// dispatch gives runs to workers as long as there are both.
func (r *router) dispatch() {
	if r.copies.unanswered != nil {
		return
	}
	if n := r.workers.next(); n > 0 && r.pool.Timeout > 0 {
		r.sweepAt(time.Now().Add(r.pool.Timeout + r.pool.AbandonAfter))
	}
	if r.pool.Fair != "" && r.takes() {
		r.overflow.thin()
	}
}

// isDuplicate reports whether x, which has just arrived, need not be run, because its
// message is being run or was run.
func (r *router) isDuplicate(x *run) bool {
	if r.pool.Dedup == DedupOff {
		return false
	}
	if x.key = r.pool.results.keyOf(r.pool.Codec, x); x.key.ID == "" {
		return false
	}
	r.pool.results.arrived(x.deliveries[0].from)
	if first := r.ledger.keys[x.key]; first != nil && !r.endLost(first) {
		if !r.pool.results.equal(first, x) {
			x.key = redelivery.Key{} // it says nothing about the message
			return false
		}
		r.join(first, x)
		return true
	}
	v, ok := r.pool.results.recall(x)
	if ok {
		r.pool.counters.recalled.Add(1)
		r.pool.log.Debug("a message that came again has been run already", r.pool.named(x)...)
		x.verdict = v
		r.ledger.add(x)
		r.conclude(x)
	}
	return ok
}

// endLost ends a run whose task has ended and whose deliveries are lost. Nobody may have
// noticed the loss: the copy of a run waits for as long as the broker blocks publishers.
func (r *router) endLost(x *run) bool {
	if x.stage != onHold && x.stage != publishing || !r.hasNoDelivery(x) {
		return false
	}
	r.endUnsettled(x)
	return true
}

// join adds the delivery of x to first, which is a run of the same message. Either first has
// lost its delivery and the broker has sent it again; or the message was published twice, and
// then the result of first settles both.
func (r *router) join(first, x *run) {
	if r.hasNoDelivery(first) {
		r.pool.counters.adopted.Add(1)
		r.pool.log.Debug("a message that came again is being run already", r.pool.named(first)...)
	} else {
		r.pool.log.Debug("a message that is being run came a second time", r.pool.named(first)...)
	}
	r.setOrphan(first, false)
	first.deliveries = append(first.deliveries, x.deliveries...)
	first.warned = false
	if first.early {
		r.settleAll(first, broker.Ack)
	}
}

// sweepAt has the router look for overdue tasks at that time, or earlier.
func (r *router) sweepAt(at time.Time) {
	if !r.sweeping {
		r.sweeping = true
		time.AfterFunc(max(time.Until(at), 0), func() { r.tell(&sweep{}) })
	}
}

// onSweep abandons the tasks whose handlers have ignored the end of their context. A
// goroutine cannot be killed: what can be done is to stop waiting.
func (r *router) onSweep() {
	r.sweeping = false
	now, next := time.Now(), time.Time{}
	r.ledger.each(func(x *run) {
		switch {
		case x.stage != assigned || x.until.IsZero():
			return
		case x.state.Load() == stateDone: // it may have reported to the router before us
			r.onFinished(x)
			return
		case x.until.After(now):
		case x.state.CompareAndSwap(stateRunning, stateAbandoned):
			r.abandon(x)
			return
		default: // it is just ending, or its worker has not begun it: look again later
			x.until = now.Add(r.pool.Timeout + r.pool.AbandonAfter)
		}
		if next.IsZero() || x.until.Before(next) {
			next = x.until
		}
	})
	r.dispatch()
	if !next.IsZero() {
		r.sweepAt(next)
	}
}
