package messages

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/dlq"
)

// transferOf returns the copy that Transfer publishes for a message in a queue, and its destination.
func transferOf(p broker.Publication, queue string) (*broker.Publication, string) {
	d := &broker.Delivery{Properties: p.Properties, RoutingKey: p.RoutingKey, Queue: queue}
	return transferred(d, new(dlq.Read(d)), queue)
}

func TestATransferredJobKeepsItsDueTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the clock stands still
		for name, c := range map[string]struct {
			waited       time.Duration // of its delay of one hour
			lacksDueTime bool
			want         time.Duration
		}{
			"it waits for the rest of its delay":    {waited: 45 * time.Minute, want: 15 * time.Minute},
			"an overdue job goes to its queue":      {waited: 2 * time.Hour, want: 0},
			"without a due time, it is never early": {waited: 45 * time.Minute, lacksDueTime: true, want: time.Hour},
		} {
			var original broker.Publication
			sent := time.Now().Add(-c.waited)
			delayqueue.Postpone(&original, "mail", sent.Add(time.Hour), sent)
			if c.lacksDueTime {
				delete(original.Headers, delayqueue.HeaderETA)
			}
			p, destination := transferOf(original, delayqueue.DelayQueue(3, 7))
			if got := delayqueue.DelayOf(p); got != c.want || destination != "mail" {
				t.Errorf("%s: got a delay of %v to %q, want %v to mail", name, got, destination, c.want)
			}
		}
	})
}

// A message that has left the delay queues still has their routing key.
func TestATransferredMessageThatIsDueStaysInItsQueue(t *testing.T) {
	var original broker.Publication
	delayqueue.Postpone(&original, "mail", time.Now().Add(time.Hour), time.Now())
	original.Expiration = "60000"
	for queue, expiration := range map[string]string{"mail": "60000", amqp.DeadQueue("mail"): ""} {
		p, destination := transferOf(original, queue)
		if destination != queue || p.Exchange != "" || p.RoutingKey != queue {
			t.Errorf("%s: got the destination %q, the exchange %q and the key %q, want the same queue", queue, destination, p.Exchange, p.RoutingKey)
		}
		if p.Expiration != expiration {
			t.Errorf("%s: got the expiration %q, want %q", queue, p.Expiration, expiration)
		}
	}
}

func TestAMessageWithUnreadableHeadersIsNotTransferred(t *testing.T) {
	var original broker.Publication
	original.Headers = map[string]any{broker.HeaderDropped: "too large"}
	if p, _ := transferOf(original, "mail"); p != nil {
		t.Errorf("got the copy %+v, want none", p)
	}
}
