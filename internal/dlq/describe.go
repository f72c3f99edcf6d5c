package dlq

import (
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/task/codec"
)

// Describe describes a message for a queue to the job store, without knowing the codec of that queue.
func Describe(d *broker.Delivery, queue string) jobrecord.Message {
	m, _ := codec.JSON{}.Decode(job.Raw(d)) // the store also accepts a message that cannot be decoded
	described := job.Describe(d, m, queue, max(number(d.Headers, headerAttempt), 1))
	described.ID = job.MessageID(d, m)
	described.Reason = text(d.Headers, headerReason)
	return described
}

// IsNoJob reports whether a dead letter names no task, and no pool has decoded it. It can only run as an event,
// and so without a record.
func IsNoJob(d *broker.Delivery) bool {
	byBroker := d.Headers[headerNode] == nil
	undecoded := byBroker || text(d.Headers, headerReason) == "decode"
	return undecoded && len(d.Body) <= maxTaskBody && taskOf(d) == ""
}
