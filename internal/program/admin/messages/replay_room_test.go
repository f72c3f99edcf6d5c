package messages

import (
	"context"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestReplayOfEventsRespectsTheLengthLimit(t *testing.T) {
	const letters = 4
	limit := func(n int32) amqp091.Table { return amqp091.Table{"x-max-length": n} }
	for name, test := range map[string]struct {
		args    amqp091.Table
		opts    ReplayOptions
		refused int
	}{
		"no limit":                          {},
		"room for all":                      {args: limit(5)},
		"room for two":                      {args: limit(3), refused: 2},
		"dry run":                           {args: limit(3), opts: ReplayOptions{DryRun: true}, refused: 2},
		"refusals do not wait for the rate": {args: limit(1), opts: ReplayOptions{Interval: time.Hour}, refused: 4},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := serveBroker(t)
			queues := instance.Dial(t, url)
			queues.Declare("billing", test.args)
			queues.Publish("billing", amqp091.Publishing{MessageId: "oldest"})
			queues.Declare("dead", nil)
			for range letters {
				queues.Publish("dead", amqp091.Publishing{Body: []byte(`{}`)})
			}
			ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
			defer cancel()

			var got *ReplayResult
			err := Open(ctx, Options{Dialer: amqp.Dialer{URL: url}, Limit: NoLimit, WithoutStore: true}, func(c *Client) (err error) {
				got, err = c.Replay(ctx, DeadQueue{Name: "dead", Work: "billing"}, &dlq.Filter{}, test.opts)
				return err
			})
			if got == nil || got.Refused != test.refused || got.To["billing"] != letters-test.refused || (err != nil) != (test.refused > 0) {
				t.Fatalf("got %+v and %v, want %d refused", got, err, test.refused)
			}
			queues.Holds("dead", letters-got.Replayed)
			if first := queues.Take("billing", 1+got.Replayed)[0]; first.MessageId != "oldest" {
				t.Error("the queue has dropped its oldest message")
			}
		})
	}
}
