package control_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/control"
)

// `magne-actors tree --socket /run/hello.sock` shows this program as it shows an instance.
func Example() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	hello := magne.Job[string]{Name: "hello"}
	m, err := magne.Start(ctx, magne.Options{InMemory: true, Logger: slog.New(slog.DiscardHandler)}, hello.Do(func(context.Context, string) error { return nil }))
	if err != nil {
		fmt.Println(err)
		return
	}
	dir, err := os.MkdirTemp("", "hello")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer os.RemoveAll(dir)
	ended := make(chan error)
	go func() {
		ended <- control.Serve(ctx, filepath.Join(dir, "hello.sock"), m.System(), control.Options{Broker: m.Broker()})
	}()
	stop()
	fmt.Println(<-ended, m.Stop(context.Background()))
	// Output: <nil> <nil>
}
