//go:build linux

package contract

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/control"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/sdk/child"
	"github.com/magne-actors/magne-actors/store"
)

// TestMain lets the test binary also be a Go worker process, and a Go program that runs its own tasks.
func TestMain(m *testing.M) {
	var err error
	switch {
	case slices.Index(os.Args, "worker") == 1:
		err = runWorker()
	case slices.Index(os.Args, "program") == 1:
		err = runProgram(os.Args[2], os.Args[3])
	default:
		os.Exit(instance.Main(m))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runWorker() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	return child.Serve(ctx, tasks(), child.Options{Concurrency: mostJobs})
}

func runProgram(file, socket string) error {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	f, err := config.Load(file)
	if err != nil {
		return err
	}
	o, err := f.Options(slog.Default(), tasks())
	if err != nil {
		return err
	}
	db, err := database.Open(storeURL, database.Options{})
	if err != nil {
		return err
	}
	defer db.Close()
	if o.Store, err = store.Open(ctx, db, store.Options{}); err != nil {
		return err
	}
	system, err := actors.New(o)
	if err != nil {
		return err
	}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	go func() {
		for sig := range signals {
			switch {
			case sig == syscall.SIGHUP:
				i := slices.IndexFunc(o.Pools, func(p actors.Pool) bool { return p.Name == "p" })
				fmt.Fprintln(os.Stderr, "reloaded:", system.ReplacePool(ctx, o.Pools[i]))
			case ctx.Err() == nil:
				stop()
			default:
				system.Abort()
			}
		}
	}()
	served := make(chan error, 1)
	go func() { served <- control.Serve(ctx, socket, system, control.Options{}) }()
	err = system.Run(ctx)
	stop()
	return errors.Join(err, <-served)
}
