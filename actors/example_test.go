package actors_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// A whole program in one process: a broker, a pool with a handler, and a publisher.
// With RabbitMQ the dialer has its URL and nothing else.
func Example() {
	b, err := embedded.Open(embedded.Options{}) // in memory; with Dir it is kept on the disk
	if err != nil {
		log.Fatal(err)
	}
	defer b.Close()
	dialer := amqp.Dialer{
		URL:     "amqp://guest:guest@embedded/",
		NetDial: func(ctx context.Context, _, _ string) (net.Conn, error) { return b.Dial(ctx) },
	}

	ctx, stop := context.WithCancel(context.Background())
	mux := task.NewMux()
	mux.Handle("greet", task.Func(func(_ context.Context, name string) error {
		fmt.Println("hello,", name)
		stop() // cancelling ctx starts the graceful shutdown
		return nil
	}))
	s, err := actors.New(actors.Options{
		Dialer: dialer,
		Pools:  []actors.Pool{{Queue: amqp.QuorumQueue("greetings"), Codec: codec.JSON{}, Mux: mux, Slots: 100}},
	})
	if err != nil {
		log.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()

	<-s.Ready() // the queue is there
	p, err := publisher.New(publisher.Options{Dialer: dialer})
	if err != nil {
		log.Fatal(err)
	}
	err = p.Send(context.Background(), "greetings", &task.Message{Name: "greet", Args: json.RawMessage(`["world"]`)})
	fmt.Println(errors.Join(err, <-ended, p.Close(context.Background())))
	// Output:
	// hello, world
	// <nil>
}
