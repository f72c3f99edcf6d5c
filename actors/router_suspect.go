package actors

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/poison"
	"github.com/magne-actors/magne-actors/actors/internal/redelivery"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/crashlog"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// This file finds a poison message without the crash log, by a mark in the message. Package poison makes
// the decisions. The mark is the value of broker.HeaderSuspect, so a consumer that returns the message
// on purpose republishes it.

// reasonSuspect marks a run that is republished with a poison.Mark before it has started.
const reasonSuspect = "suspect"

// ownReturnsWithin is how soon a new consumer receives the messages that its instance has returned.
const ownReturnsWithin = time.Minute

// maxMarks limits the number of jobs whose marks a pool remembers.
const maxMarks = 10_000

var errInstanceLost = errors.New("the instance crashed repeatedly while it ran this job apart from other suspects; the job may need more memory than the instance has")

func markOf(d *broker.Delivery) poison.Mark {
	if m := poison.Mark(count(d.Headers[broker.HeaderSuspect], 0)); m.Valid() {
		return m
	}
	return 0
}

// returnsOf returns how often the message has returned to its queue, also before it was last deferred.
// Unlike Delivery.Returns, it leaves out the requeues that RabbitMQ 4.3 counts separately.
func returnsOf(d *broker.Delivery) int {
	n := count(d.Headers[broker.HeaderReturns], 0)
	if d.Redelivered {
		n += max(-d.ReturnsLeft(0), 1)
	}
	return n
}

// keepEvidence copies to c, the deferred message of d, what shows that it may be a poison message.
func keepEvidence(c *broker.Publication, d *broker.Delivery, v *disposition) {
	c.Headers[broker.HeaderReturns] = int64(returnsOf(d))
	switch {
	case v.mark != 0:
		c.Headers[broker.HeaderSuspect] = int64(v.mark)
	case markOf(d) != 0:
		c.Headers[broker.HeaderSuspect] = int64(markOf(d))
	}
}

// runsUserCode reports whether a job of the pool could crash the instance.
func (p *pool) runsUserCode() bool { return p.Name != jobstore.Queue && p.Forward == "" }

// mayMark reports whether a copy of d can be published now. During an alarm the job has to run in its
// place, because only consumers can end an alarm.
func (p *pool) mayMark(d *broker.Delivery) bool {
	_, blocked := p.status.blocked()
	return p.runsUserCode() && d.Headers[broker.HeaderDropped] == nil && blocked.IsZero() && p.crashes.mayRepublish()
}

// evidenceOn returns what the instance knows about the returns of x, which has that crashKey.
func (r *router) evidenceOn(x *run, key uint64, h crashlog.History) poison.Delivery {
	p := r.pool
	justReturned := p.crashes.returned.Load() && x.deliveries[0].arrived < ownReturnsWithin
	return poison.Delivery{
		Mark: markOf(x.message), Returns: returnsOf(x.message), Limit: p.deliveryLimit(), Crashes: int(h.Crashes),
		Slots: slotsOf(p), Number: x.number, Held: r.ledger.len() - r.ledger.count[awaitingETA],
		ReturnedHere: justReturned, MarkedHere: p.redeliveries.marks[key], HasCrashLog: p.crashes.log.Lasting(),
	}
}

// judgeReturn gives x a disposition if its redelivery may be due to a crash, and reports whether it did.
func (r *router) judgeReturn(x *run, evidence poison.Delivery) bool {
	p := r.pool
	if !x.message.Redelivered || !p.mayMark(x.message) {
		return false
	}
	decision, mark := evidence.Decide()
	switch decision {
	case poison.Keep:
		return false
	case poison.DeadLetter:
		x.convict(errInstanceLost)
	case poison.Republish:
		var wait time.Duration
		if evidence.Mark.IsSuspect() { // in a random order, so that the same suspects do not meet again
			wait = time.Second + rand.N(time.Second)
		}
		r.republishWith(x, mark, wait)
		p.redeliveries.noteMark(p.crashKey(x.message), mark)
		if mark == poison.Watched {
			p.log.Info("a job keeps returning to its queue: it moves to the end of the queue, with a header that tells crashes from graceful shutdowns",
				p.logAttrs(x, "returns", evidence.Returns)...)
			break
		}
		p.log.Warn("a job keeps returning to its queue, and may be crashing the instance: it moves to the end of the queue as a suspect",
			p.logAttrs(x, "returns", evidence.Returns, "crashes_left", int(mark))...)
	}
	return true
}

// noteMark remembers that this process has given the job a new mark.
func (r *redeliveryCache) noteMark(key uint64, mark poison.Mark) {
	if len(r.marks) >= maxMarks {
		clear(r.marks)
	}
	r.marks[key] = mark
}

// admit adds x to the instance's group of suspects, and reports whether it did. Otherwise it gives x
// the disposition that defers it.
func (r *router) admit(x *run, mark poison.Mark) bool {
	p := r.pool
	mayBePoison := markOf(x.message) != 0 || x.message.Redelivered
	if !mayBePoison || !p.mayMark(x.message) {
		return true
	}
	member, wait := p.crashes.group.Join(mark, time.Now())
	if member == nil {
		r.republishWith(x, mark, wait+rand.N(wait/2))
		return false
	}
	x.suspectEntry = member
	return true
}

// republishWith gives x the disposition that replaces its message with a marked copy. The copy has the same
// key, so x gives up its own. Otherwise the copy could be acked as a duplicate of x, which never ran.
func (r *router) republishWith(x *run, mark poison.Mark, wait time.Duration) {
	delete(r.ledger.keys, x.key)
	x.key = redelivery.Key{}
	x.suspectEntry = r.pool.crashes.group.Move()
	x.disposition = &disposition{action: retryIt, reason: reasonSuspect, attempt: attemptOf(x.message), uncounted: true, after: wait}
	x.disposition.mark = mark
}

// markedCopy builds the message for a disposition with reasonSuspect. Unlike a retry, it keeps the key and the
// hash of d, so that an instance that is running the job or has finished it does not run it again.
func markedCopy(d *broker.Delivery, p *pool, v *disposition) *broker.Publication {
	c := copyOf(d)
	keepEvidence(c, d, v)
	routeDirect(c, p.Queue.Name, c.Expiration)
	return c
}

// onMarkRefused requeues a suspect whose copy the broker has refused. It then runs in its place. If it
// waited for the broker instead, it could keep a full queue from ever getting room.
func (r *router) onMarkRefused(x *run, err error) {
	r.pool.crashes.pauseRepublishing()
	r.pool.log.Warn("cannot republish a suspect, so it runs in its place", r.pool.logAttrs(x, "err", err)...)
	r.giveUp(x)
}

// warnAboutNewDir warns if a pool depends on dir, which may be lost at each restart.
func warnAboutNewDir(dir string, pools []*pool, log *slog.Logger) {
	var queues []string
	for _, p := range pools {
		if p.runsUserCode() && p.Queue.Args["x-queue-type"] != "quorum" {
			queues = append(queues, p.Queue.Name)
		}
	}
	if len(queues) > 0 {
		log.Warn("the directory for the crash log is new. If each restart loses it, a job that crashes the instance is never stopped in a classic queue: "+
			"put state_dir on a volume that outlasts a restart, or use quorum queues", "dir", dir, "queues", queues)
	}
}
