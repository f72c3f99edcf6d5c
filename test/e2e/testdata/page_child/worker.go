// The worker of TestPageRepairsJobs.
package main

import (
	"context"
	"log"

	"github.com/magne-actors/magne-actors/sdk/child"
	"github.com/magne-actors/magne-actors/task"
)

func thirdLine(_ context.Context, lines []int) (int, error) { return lines[2], nil }

func main() {
	mux := task.NewMux()
	mux.Handle("third", task.FuncResult(thirdLine))
	if err := child.Serve(context.Background(), mux, child.Options{}); err != nil {
		log.Fatal(err)
	}
}
