// Command go-worker runs jobs, and keeps them and their records in the directory magne-data.
package main

import (
	"context"
	"log"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/instance"
)

var report = magne.Func[string, string]{Name: "report", Retry: magne.RetryForADay(), RateLimit: "10/s"}

func write(_ context.Context, name string) (string, error) { return name + ".csv", nil }

func main() {
	daily := report.On(magne.Schedule{Cron: "0 6 * * *"}, "daily")
	if err := instance.Run(context.Background(), magne.Options{Concurrency: 20}, report.Do(write), daily); err != nil {
		log.Fatal(err)
	}
}
