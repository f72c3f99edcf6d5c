// Command go-first runs ten jobs. It needs no server, and keeps its data in the directory magne-data.
package main

import (
	"context"
	"log"
	"os/signal"
	"syscall"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/instance"
)

type Hello struct {
	Name string `json:"name"`
}

var hello = magne.Job[Hello]{Name: "hello", Retry: magne.RetryForADay()}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	m, err := instance.Start(ctx, magne.Options{}, hello.Do(func(_ context.Context, h Hello) error {
		log.Println("hello", h.Name)
		return nil
	}))
	if err != nil {
		log.Fatal(err)
	}
	for range 10 {
		if _, err := hello.Send(ctx, m, Hello{Name: "Ada"}); err != nil {
			log.Fatal(err)
		}
	}
	<-ctx.Done()
	if err := m.Stop(context.Background()); err != nil {
		log.Fatal(err)
	}
}
