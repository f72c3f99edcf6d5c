package operator_test

import (
	"context"
	"fmt"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/control/operator"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

func Example() {
	mux := task.NewMux()
	mux.Handle("resize", task.HandlerFunc(func(context.Context, *task.Message) error { return nil }))
	s, err := actors.New(actors.Options{
		Dialer: amqp.Dialer{URL: "amqp://127.0.0.1/"},
		Pools:  []actors.Pool{{Queue: amqp.QuorumQueue("resize"), Codec: codec.JSON{}, Mux: mux}},
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = operator.Do(context.Background(), s, control.Command{Verb: "cancel", On: "17"})
	fmt.Println(err)
	// Output: actors: cancel "17": no such job runs: no such child
}
