package actors

import (
	"encoding/binary"
	"hash/maphash"
	"maps"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/redelivery"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/ladder"
	"github.com/magne-actors/magne-actors/task"
)

// The headers that tell the runs of one message from each other, beside headerAttempt
// and headerCopies. They are written by internal/dlq.
const (
	headerReplays    = "x-replays"
	headerReplayedAt = "x-replayed-at"
)

// results are what became of the runs of a pool, for messages that come again. They belong
// to its router, and are left to the next one.
type results struct {
	memory *redelivery.Memory[verdict, *subscription]
	latest *subscription // whose deliveries arrive
	seed   maphash.Seed  // of the hashes of contents
}

func newResults(high int) *results {
	return &results{
		memory: redelivery.NewMemory[verdict, *subscription](redelivery.RecentFor(high), verdict{action: ackIt}),
		seed:   maphash.MakeSeed(),
	}
}

// unique is a codec of a framework that gives each message an id where AMQP does not look:
// two equal ones are one that came twice.
type unique interface{ Unique() }

// keyOf is the key of a run whose publishers write with that codec.
func (r *results) keyOf(c task.Codec, x *run) redelivery.Key {
	k := keyOf(x.message)
	if _, ok := c.(unique); ok && k.ID == "" {
		x.sum, x.summed = redelivery.Sum(r.seed, x.message), true
		k.ID = string(binary.BigEndian.AppendUint64(nil, x.sum))
	}
	return k
}

// keyOf is the key of a delivery by its message-id, none without one.
func keyOf(d *broker.Delivery) redelivery.Key {
	if d.MessageID == "" {
		return redelivery.Key{}
	}
	if d.Headers == nil {
		return redelivery.Key{ID: d.MessageID, Attempt: 1}
	}
	return redelivery.Key{
		ID: d.MessageID, Attempt: int32(attemptOf(d)),
		Copies: int32(count(d.Headers[headerCopies], 0)), Replays: int32(count(d.Headers[headerReplays], 0)),
		Depth: int32(count(d.Headers[job.HeaderDepth], 0)),
	}
}

// arrived says that there are deliveries from s.
func (r *results) arrived(s *subscription) {
	if r.latest != s {
		r.latest = s
		r.memory.Arrived(s, time.Now())
	}
}

// equal reports whether two runs are of the same message. If their keys are equal and it is
// not so, the publisher gives one id to many messages.
func (r *results) equal(x, y *run) bool {
	return redelivery.Sum(r.seed, withoutSendTime(x.message)) == redelivery.Sum(r.seed, withoutSendTime(y.message))
}

// withoutSendTime removes what differs when one of our clients sends the same job again. Other
// publishers may use one id for many messages that differ only in their timestamps.
func withoutSendTime(d *broker.Delivery) *broker.Delivery {
	if d.AppID != job.AppID {
		return d
	}
	c := *d
	c.Timestamp, c.Headers = time.Time{}, maps.Clone(d.Headers)
	delete(c.Headers, ladder.HeaderETA)
	delete(c.Headers, job.HeaderExpires)
	return &c
}

// sum is that of the content of x. The worker has computed it unless the task runs.
func (r *results) sum(x *run) uint64 {
	if x.summed || x.state.Load() == stateDone {
		return x.sum
	}
	return redelivery.Sum(r.seed, x.message)
}

// recall is the result that x is to be settled with, if its message has been run.
func (r *results) recall(x *run) (verdict, bool) {
	if x.message.Redelivered {
		r.findLost()
	}
	if r.memory.Empty() {
		return verdict{}, false
	}
	return r.memory.Recall(x.key, x.message.Redelivered, func() uint64 { return r.sum(x) }, time.Now())
}

// findLost looks for consumers that have died. Those that were retired tell nobody.
func (r *results) findLost() {
	for _, s := range r.memory.Consumers() {
		if isDone(s.consumer.Done()) {
			r.lost(s)
		}
	}
}

// lost says that the consumer of s is dead: its last acks may not have arrived.
func (r *results) lost(s *subscription) {
	if s.consumer.Err() == nil { // we have closed it, after its settlements
		r.memory.Closed(s)
	} else {
		r.memory.Lost(s, time.Now())
	}
}

// acked remembers that x was acked on the consumer of s, for the case that the ack does not
// arrive.
func (r *results) acked(x *run, s *subscription) {
	if x.key.ID == "" {
		return
	}
	var at time.Time
	if x.state.Load() == stateDone && x.verdict.acksAtOnce() {
		at = x.ended
	} else { // it was abandoned, or a copy had to be published first
		at = time.Now()
	}
	r.memory.Acked(x.key, r.sum(x), s, at)
}

// unsettled remembers the result of a run whose settlement was never sent.
func (r *results) unsettled(x *run) {
	if x.key.ID == "" || !x.verdict.isResult() {
		return
	}
	v := x.verdict
	v.stack, v.traceback = nil, "" // they were logged
	if x.copied {
		v = verdict{action: ackIt, reply: v.reply} // the copy that it asks for is there
	}
	r.memory.Unsent(x.key, r.sum(x), v, time.Now())
}

// notRun says that x is lost before it ran.
func (r *results) notRun(x *run) {
	if x.key.ID != "" {
		r.memory.Forget(x.key)
	}
}

// copied says that the broker has the copy of x after all.
func (r *results) copied(x *run) {
	if x.key.ID != "" {
		r.memory.Copied(x.key, r.sum(x), verdict{action: ackIt, reply: x.verdict.reply})
	}
}
