package actors

import (
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// pumpBatch is the most runs in one message to the router. It is large enough to amortize the cost of
// sending, and small enough for workers to start early.
const pumpBatch = 64

// cancelDue is how long the pump waits for the broker actor to cancel the consumer of a pool that has
// stopped consuming.
const cancelDue = 100 * time.Millisecond

// pump moves the deliveries of one consumer to the router. It is the only code that raises the
// in-flight count, and the only code that blocks at the high watermark.
type pump struct {
	pool *pool
	from *subscription
	stop <-chan struct{} // closed when the consumer is being cancelled

	late  int           // deliveries that were buffered during the last pause and are not forwarded yet
	began time.Duration // when that pause began, measured from from.opened
}

// run returns when the consumer has no more deliveries. By then the router has each of them, or has been
// notified that the consumer died.
func (p *pump) run() {
	dead := p.from.consumer.Done()
	for p.wait(dead) && !isDone(p.stop) {
		select {
		case d, ok := <-p.from.consumer.Deliveries():
			if !ok {
				p.end()
				return
			}
			p.forward(d)
			p.awaitCancel()
		case <-p.stop:
		}
	}
	if !isDone(dead) {
		p.passOnBuffered()
	}
	p.end()
}

// wait blocks from when the count of deliveries in flight reaches the high watermark until it has fallen to the
// low one. It returns false if the pump must stop. Deliveries that the consumer buffers meanwhile are treated as
// having arrived when the pause began.
func (p *pump) wait(dead <-chan struct{}) bool {
	watermark := p.from.generation.watermark
	if !watermark.Paused() {
		return watermark.Wait(p.stop, dead)
	}
	began := time.Since(p.from.opened)
	ok := watermark.Wait(p.stop, dead)
	p.late = len(p.from.consumer.Deliveries())
	p.began = began
	return ok
}

// forward sends d and any other buffered deliveries to the router, up to the high watermark.
func (p *pump) forward(d *broker.Delivery) {
	arrived := time.Since(p.from.opened)
	p.pool.health.arrived.Store(p.from.opened.Add(arrived).UnixNano())
	runs := make([]*run, 0, min(pumpBatch, 1+len(p.from.consumer.Deliveries())))
	for {
		if p.late > 0 {
			p.late--
			runs = append(runs, newRun(d, p.from, p.began))
		} else {
			runs = append(runs, newRun(d, p.from, arrived))
		}
		paused := p.from.generation.watermark.Add()
		if paused || len(runs) == pumpBatch {
			break
		}
		select {
		case next, ok := <-p.from.consumer.Deliveries():
			if ok {
				d = next
				continue
			}
		default:
		}
		break
	}
	p.pool.toRouter(&arrivals{runs})
}

// wanted reports whether the router would keep what it is sent.
func (p *pump) wanted() bool {
	return p.pool.heldBy() == "" && !p.pool.isDraining() && p.from.generation == p.pool.generation.Load()
}

// awaitCancel blocks briefly if the consumer is about to be cancelled, because the router would
// immediately requeue anything that arrives meanwhile. The wait has a limit because the pool may be
// resumed before the consumer is cancelled.
func (p *pump) awaitCancel() {
	if p.wanted() {
		return
	}
	select {
	case <-p.stop:
	case <-p.from.consumer.Done():
	case <-time.After(cancelDue):
	}
}

// passOnBuffered sends the router the deliveries that are still buffered in a cancelled consumer, to be
// requeued. If the pool has room for them it forwards them as usual instead: the consumer may have been
// cancelled only to change the prefetch count.
//
// Nothing is requeued until the broker has stopped delivering. Otherwise a message would come
// straight back again and again, until a quorum queue dead-lettered it at its delivery limit.
func (p *pump) passOnBuffered() {
	watermark := p.from.generation.watermark
	var tags []uint64
	for d := range p.from.consumer.Deliveries() {
		fits := !watermark.Paused() || p.pool.limits.ordersJobs() // otherwise the next consumer would get later jobs first
		if p.wanted() && fits {
			p.forward(d)
		} else {
			tags = append(tags, d.Tag)
		}
	}
	for range tags {
		watermark.Add() // the consumer lowers the count for every settlement
	}
	p.pool.toRouter(&unreadDeliveries{p.from, tags})
}

// end notifies the router if the consumer has died. It waits, because the deliveries channel may be
// closed shortly before Done is.
func (p *pump) end() {
	select {
	case <-p.from.consumer.Done():
	case <-p.stop:
	}
	if isDone(p.from.consumer.Done()) {
		p.pool.toRouter(&consumerLost{p.from})
	}
}
