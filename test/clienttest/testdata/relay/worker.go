// See TestJobsFromTasks.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/magne-actors/magne-actors/sdk/child"
	"github.com/magne-actors/magne-actors/task"
)

func relay(ctx context.Context, a struct{ Queue, Name string }) error {
	fmt.Println("I am", task.Current(ctx).ID)
	_, err := task.Send(ctx, task.Job{Queue: a.Queue, Name: "first", Args: []byte(`["a \"b\" \\ ü\t<\n\n"]`)})
	if a.Name == "fail" {
		return task.Discard(errors.New("as asked"))
	}
	_, second := task.Send(ctx, task.Job{Queue: a.Queue, Name: a.Name, Args: []byte("[1]"), Delay: time.Second})
	return errors.Join(err, second)
}

func main() {
	mux := task.NewMux()
	mux.Handle("relay", task.Func(relay))
	if err := child.Serve(context.Background(), mux, child.Options{}); err != nil {
		log.Fatal(err)
	}
}
