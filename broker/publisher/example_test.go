package publisher_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/task"
)

// Publish tasks one by one, and act on what the broker says.
func Example() {
	b, err := embedded.Open(embedded.Options{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer b.Close()
	dialer := amqp.Local(b.Dial) // or amqp.Dialer{URL: "amqps://mq/prod", OneConnection: true}
	p, err := publisher.New(publisher.Options{Dialer: dialer, Declare: []broker.Queue{amqp.QuorumQueue("orders")}})
	if err != nil {
		fmt.Println(err)
		return
	}
	ctx := context.Background()
	err = p.Send(ctx, "orders", &task.Message{ID: "order-42", Name: "ship", Args: json.RawMessage(`[42]`)})
	switch {
	case err == nil:
		fmt.Println("in the queue")
	case errors.Is(err, broker.ErrUnknown):
		fmt.Println("again, with the same id:", err)
	default:
		fmt.Println("not published:", err)
	}
	if err := p.Close(ctx); err != nil {
		fmt.Println(err)
	}
	// Output: in the queue
}

// Publish many, with a window of unanswered ones.
func ExamplePublisher_Async() {
	b, err := embedded.Open(embedded.Options{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer b.Close()
	p, err := publisher.New(publisher.Options{Dialer: amqp.Local(b.Dial), Declare: []broker.Queue{amqp.QuorumQueue("events")}})
	if err != nil {
		fmt.Println(err)
		return
	}
	ctx := context.Background()
	receipts := make([]*publisher.Receipt, 1000)
	for i := range receipts {
		m := &broker.Publication{RoutingKey: "events", Body: fmt.Append(nil, i)}
		m.Persistent = true
		if receipts[i], err = p.Async(ctx, m); err != nil {
			fmt.Println(err)
			return
		}
	}
	for _, r := range receipts {
		if _, err := r.Result(); err != nil {
			fmt.Println(err)
		}
	}
	fmt.Println(p.Stats().Confirmed)
	if err := p.Close(ctx); err != nil {
		fmt.Println(err)
	}
	// Output: 1000
}
