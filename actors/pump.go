package actors

import (
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// pumpBatch is the largest number of runs in one message to the router:
// enough to share the cost of a send, few enough that the workers start early.
const pumpBatch = 64

// cancelDue is how long the broker actor may take to hear that a pool takes no more.
const cancelDue = 100 * time.Millisecond

// pump moves the deliveries of one consumer to the router. It is the only place
// that blocks on the watermark, and the only one that raises it.
type pump struct {
	pool   *pool
	from   *subscription
	finish <-chan struct{} // closed when we drain

	late  int           // deliveries that came to the consumer in the last pause and are not forwarded
	began time.Duration // when that pause began, after the opening of from
}

// run returns when the consumer has no more deliveries for us. The router has
// then been told of every one of them, and of the loss if the consumer died.
func (p *pump) run() {
	dead := p.from.consumer.Done()
	for p.wait(dead) && !isDone(p.finish) {
		select {
		case d, ok := <-p.from.consumer.Deliveries():
			if !ok {
				p.end()
				return
			}
			p.forward(d)
			p.awaitCancel()
		case <-p.finish:
		}
	}
	if !isDone(dead) {
		p.giveBack()
	}
	p.end()
}

// wait blocks while the watermark pauses the pool. What has come to the consumer
// meanwhile counts as old as the pause.
func (p *pump) wait(dead <-chan struct{}) bool {
	watermark := p.from.generation.watermark
	if !watermark.Paused() {
		return watermark.Wait(p.finish, dead)
	}
	began := time.Since(p.from.opened)
	ok := watermark.Wait(p.finish, dead)
	p.late, p.began = len(p.from.consumer.Deliveries()), began
	return ok
}

// forward sends d and whatever else is there already, up to the watermark.
func (p *pump) forward(d *broker.Delivery) {
	arrived := time.Since(p.from.opened)
	p.pool.arrived.Store(p.from.opened.Add(arrived).UnixNano())
	runs := make([]*run, 0, min(pumpBatch, 1+len(p.from.consumer.Deliveries())))
	for {
		if p.late > 0 {
			p.late--
			runs = append(runs, newRun(d, p.from, p.began))
		} else {
			runs = append(runs, newRun(d, p.from, arrived))
		}
		if p.from.generation.watermark.Add() || len(runs) == pumpBatch {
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

// awaitCancel blocks for a moment if the consumer is about to be cancelled, as the router gives
// back at once what comes meanwhile. No cancel may come, though: a pause can be over by then.
func (p *pump) awaitCancel() {
	if p.wanted() {
		return
	}
	select {
	case <-p.finish:
	case <-p.from.consumer.Done():
	case <-time.After(cancelDue):
	}
}

// giveBack returns the deliveries that had reached this process but no worker, unless there is
// room for them: the consumer may have been cancelled for one with another prefetch.
//
// It returns none before the broker has stopped delivering. A message would come straight back,
// again and again, and a quorum queue makes it a dead letter at its delivery limit.
func (p *pump) giveBack() {
	watermark := p.from.generation.watermark
	var tags []uint64
	for d := range p.from.consumer.Deliveries() {
		if p.wanted() && !watermark.Paused() {
			p.forward(d)
		} else {
			tags = append(tags, d.Tag)
		}
	}
	p.pool.crashes.requeued.Add(int64(len(tags)))
	for _, tag := range tags {
		watermark.Add() // the settlement will be counted down again
		if p.from.consumer.Settle(tag, broker.Requeue) != nil {
			watermark.Done(1)
		}
	}
}

// end tells the router if the consumer has died. Its channel of deliveries may be closed a
// moment before Done is.
func (p *pump) end() {
	select {
	case <-p.from.consumer.Done():
	case <-p.finish:
	}
	if isDone(p.from.consumer.Done()) {
		p.pool.toRouter(&consumerLost{p.from})
	}
}
