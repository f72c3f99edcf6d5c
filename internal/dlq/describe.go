package dlq

import (
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task/codec"
)

// Describe describes a message for a queue to the job store, without knowing the codec of that queue.
func Describe(d *broker.Delivery, queue string) durable.Message {
	m, _ := codec.JSON{}.Decode(job.Raw(d)) // the store also accepts a message that cannot be decoded
	described := job.Describe(d, m, queue, max(number(d.Headers, headerAttempt), 1))
	described.ID = job.MessageID(d, m)
	return described
}
