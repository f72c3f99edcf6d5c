package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/magne-actors/magne-actors/sdk/child"
	"github.com/magne-actors/magne-actors/task"
)

func main() {
	mux := task.NewMux()
	mux.Handle("report", task.Func(func(_ context.Context, kind string) error {
		fmt.Printf("a %s report\n", kind)
		return nil
	}))
	err := child.Serve(context.Background(), mux, child.Options{Schedules: []task.Schedule{
		{Task: "report", Every: time.Second, Args: []byte(`["brief"]`)},
		{Task: "report", Name: "nightly", Cron: os.Args[1], Timezone: "Europe/Berlin", Jitter: 30 * time.Second, SkipMissed: true, Args: []byte(`["full"]`)},
		{Task: "report", Name: "off", Every: 36 * time.Hour, Expires: 10 * time.Minute, Headers: map[string]string{"tenant": "acme"}, Disabled: true},
	}})
	if err != nil {
		log.Fatal(err)
	}
}
