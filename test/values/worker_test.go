package values

import (
	"context"
	"encoding/json"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/sdk/child"
	"github.com/magne-actors/magne-actors/task"
)

// This file has the tasks of testdata/worker.py in Go.

var (
	echoJob   = magne.Func[any, any]{Name: "echo", Queue: "go"}
	stepJob   = magne.Func[any, any]{Name: "step", Queue: "go", Durable: true}
	signalJob = magne.Func[struct{}, any]{Name: "signal", Queue: "go", Durable: true}
)

func goWorker() error {
	mux := task.NewMux()
	mux.Handle("echo", task.FuncResult(echo))
	mux.Handle("step", task.FuncResult(step))
	mux.SetPolicy("step", task.Policy{Durable: true})
	mux.Handle("signal", task.FuncResult(signal))
	mux.SetPolicy("signal", task.Policy{Durable: true})
	mux.Handle("event", task.Func(event))
	return child.Serve(context.Background(), mux, child.Options{})
}

func echo(_ context.Context, value any) (any, error) { return value, nil }

func step(ctx context.Context, value any) (any, error) {
	recorded, err := task.Step(ctx, "keep", func(context.Context) (any, error) { return value, nil })
	if err != nil {
		return nil, err
	}
	members, err := magne.Gather(ctx, "pass", time.Hour, echoJob.With(recorded))
	if err != nil {
		return nil, err
	}
	return members[0].Result, members[0].Err
}

func signal(ctx context.Context, _ struct{}) (any, error) {
	return task.WaitFor[any](ctx, "value", time.Hour)
}

func event(ctx context.Context, body struct {
	ID    string
	Value any
},
) error {
	args, err := json.Marshal([]any{body.Value})
	if err == nil {
		_, err = task.Send(ctx, task.Job{Name: "echo", ID: body.ID, Args: args})
	}
	return err
}
