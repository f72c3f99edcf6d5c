// Command go-events consumes the events of an existing queue on the RabbitMQ in MAGNE_BROKER_URL. It needs
// MAGNE_STORE_URL too; see docs/events.md.
package main

import (
	"context"
	"log"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/instance"
)

type order struct {
	ID int `json:"order_id"`
}

var billOrder = magne.Job[order]{Name: "bill_order", Queue: "billing", IgnoreUnknownFields: true}

func bill(_ context.Context, o order) error {
	log.Println("billing order", o.ID)
	return nil
}

func main() {
	options := magne.Options{Concurrency: 4, Configure: func(o *actors.Options) {
		o.Pools[0].Queue.Declare = broker.DeclareExisting
		o.Pools[0].Events.Task = billOrder.Name
	}}
	if err := instance.Run(context.Background(), options, billOrder.Do(bill)); err != nil {
		log.Fatal(err)
	}
}
