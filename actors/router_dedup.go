package actors

import (
	"encoding/binary"
	"hash/maphash"
	"maps"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/poison"
	"github.com/magne-actors/magne-actors/actors/internal/redelivery"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/chans"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task"
)

// redeliveryCache keeps the outcomes of a pool's runs in memory, so that a redelivered message need not run again.
// Only the router uses it, and a restarted router inherits it.
type redeliveryCache struct {
	memory      *redelivery.Memory[*jobCompletion, *subscription] // a nil completion needs only an ack
	timeouts    map[uint64]int                                    // how often a message has outlasted the consumer timeout, by the hash of its content
	cancelledAt map[uint64]time.Duration                          // the age of a message when the broker last cancelled its consumer, by the same hash
	marks       map[uint64]poison.Mark                            // the last mark that this process has given to a job, by its crashKey
	latest      *subscription                                     // the subscription that delivered most recently
	seed        maphash.Seed                                      // seed for hashing message contents
}

func newRedeliveryCache(high int) *redeliveryCache {
	return &redeliveryCache{
		memory:   redelivery.NewMemory[*jobCompletion, *subscription](redelivery.RecentFor(high), nil),
		timeouts: map[uint64]int{}, cancelledAt: map[uint64]time.Duration{},
		marks: map[uint64]poison.Mark{},
		seed:  maphash.MakeSeed(),
	}
}

// unique is implemented by the codec of a framework that puts a unique id in each message, but not in
// the AMQP message-id. Two messages with equal contents are then the same message.
type unique interface{ Unique() }

// keyOf returns the deduplication key of a run whose message uses codec c.
func (r *redeliveryCache) keyOf(c task.Codec, x *run) redelivery.Key {
	k := keyOf(x.message)
	if _, ok := c.(unique); ok && k.ID == "" {
		x.sum = redelivery.Sum(r.seed, x.message)
		x.summed = true
		k.ID = string(binary.BigEndian.AppendUint64(nil, x.sum))
	}
	return k
}

// keyOf returns the deduplication key of a delivery, or the zero key if it has no message-id.
func keyOf(d *broker.Delivery) redelivery.Key {
	if d.MessageID == "" {
		return redelivery.Key{}
	}
	if d.Headers == nil {
		return redelivery.Key{ID: d.MessageID, Attempt: 1}
	}
	return redelivery.Key{
		ID: d.MessageID, Attempt: int32(attemptOf(d)),
		Copies: int32(count(d.Headers[delayqueue.HeaderCopies], 0)), Replays: int32(count(d.Headers[job.HeaderReplays], 0)),
		Depth: int32(count(d.Headers[job.HeaderDepth], 0)),
	}
}

// noteArrival records that s is delivering messages.
func (r *redeliveryCache) noteArrival(s *subscription) {
	if r.latest != s {
		r.latest = s
		r.memory.Arrived(s, time.Now())
	}
}

// equal reports whether two runs have the same content. The content can differ despite equal keys if
// a publisher reuses an id.
func (r *redeliveryCache) equal(x, y *run) bool {
	return redelivery.Sum(r.seed, withoutSendTime(x.message)) == redelivery.Sum(r.seed, withoutSendTime(y.message))
}

// withoutSendTime removes what differs when one of our clients sends the same job again. Other
// publishers may use one id for many messages that differ only in their timestamps.
func withoutSendTime(d *broker.Delivery) *broker.Delivery {
	if d.AppID != job.AppID {
		return d
	}
	c := *d
	c.Timestamp = time.Time{}
	c.Headers = maps.Clone(d.Headers)
	delete(c.Headers, job.HeaderExpires)
	delete(c.Headers, job.HeaderWritten)
	for name := range job.TraceHeaders() {
		delete(c.Headers, name)
	}
	return &c
}

// sum returns the hash of the content of x. If the task has finished, the worker has already computed
// it.
func (r *redeliveryCache) sum(x *run) uint64 {
	if x.summed {
		return x.sum
	}
	if x.key.ID != "" && x.state.Load() == stateHandedOver {
		return x.sum
	}
	return redelivery.Sum(r.seed, x.message)
}

// recall returns what remains to be done for x, if its message has already run.
func (r *redeliveryCache) recall(x *run) (*jobCompletion, bool) {
	returned := mayHaveReturned(x.message)
	if returned {
		r.findLost()
	}
	if r.memory.Empty() {
		return nil, false
	}
	return r.memory.Recall(x.key, returned, func() uint64 { return r.sum(x) }, time.Now())
}

// findLost looks for dead consumers. It is needed because the router may not have been notified yet
// about a cancelled consumer.
func (r *redeliveryCache) findLost() {
	for _, s := range r.memory.Consumers() {
		if chans.IsClosed(s.consumer.Done()) {
			r.lost(s)
		}
	}
}

// lost records that the consumer of s has ended. If it failed, its last acks may not have reached the
// broker.
func (r *redeliveryCache) lost(s *subscription) {
	if s.consumer.Err() == nil { // we closed it cleanly, after its acks
		r.memory.Closed(s)
	} else {
		r.memory.Lost(s, time.Now())
	}
}

// rememberAck remembers that x was acked on the consumer of s, in case the ack does not reach the broker.
func (r *redeliveryCache) rememberAck(x *run, s *subscription) {
	if x.key.ID == "" {
		return
	}
	mustRunIfRedelivered := !x.ackedEarly && x.disposition.unconfirmed && x.disposition.acksAtOnce()
	if mustRunIfRedelivered {
		return
	}
	var at time.Time
	if x.state.Load() == stateHandedOver && x.disposition.acksAtOnce() && x.completion == nil {
		at = x.endedAt
	} else { // it was abandoned, or a message had to be published first
		at = time.Now()
	}
	r.memory.Acked(x.key, r.sum(x), s, at)
}

// rememberUnsettled remembers the result of a run whose settlement was never sent.
func (r *redeliveryCache) rememberUnsettled(x *run) {
	if x.key.ID == "" || !x.disposition.isResult() {
		return
	}
	r.memory.Unsent(x.key, r.sum(x), x.completion, time.Now())
	if x.timedOut {
		r.memory.Extend(x.key)
	}
}

// notRun records that the message of x will be redelivered and has no result yet. The remembered ack of an
// identical earlier message would otherwise delete it.
func (r *redeliveryCache) notRun(x *run) {
	if x.key.ID != "" {
		r.memory.Forget(x.key, func() uint64 { return r.sum(x) })
	}
}

// hashMessage computes run.sum on the task's goroutine, so that the router need not.
func (r *redeliveryCache) hashMessage(x *run) {
	if x.key.ID != "" && !x.summed {
		x.sum = redelivery.Sum(r.seed, x.message)
	}
}
