package supervisor_test

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/supervisor"
)

// This file runs the code blocks of README.md.

// startLog records the names of children in the order in which they start.
type startLog chan string

func (l startLog) producer(name string) func() actor.Actor {
	return func() actor.Actor {
		l <- name
		return actor.ReceiveFunc(func(actor.Context) {})
	}
}

// expect closes the log, so call it when the tree has stopped.
func (l startLog) expect(t *testing.T, want ...string) {
	t.Helper()
	close(l)
	var got []string
	for name := range l {
		got = append(got, name)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("started (-want +got):\n%s", diff)
	}
}

// startAndStop runs the children until all of them have started. Call it in a synctest bubble.
func startAndStop(t *testing.T, children ...supervisor.Child) {
	t.Helper()
	sys := supervisor.NewSystem(nil)
	defer sys.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := sys.Run(ctx, "root", supervisor.Spec{}, children...); err != nil {
		t.Error(err)
	}
}

func TestReadmeTreeStartsInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		log := slog.New(slog.DiscardHandler)
		started := make(startLog, 10)
		newBroker := started.producer("broker")
		workers := []supervisor.Child{{ID: "mail/1", Producer: started.producer("worker")}}
		serve := func(ctx context.Context) error {
			started <- "control"
			<-ctx.Done()
			return nil
		}

		sys := supervisor.NewSystem(log)
		defer sys.Close()
		err := sys.Run(ctx, "root", supervisor.Spec{Strategy: supervisor.RestForOne, Intensity: 3, Period: time.Minute},
			supervisor.Child{ID: "broker", Kind: "broker", Producer: newBroker},
			supervisor.Child{ID: "pool:mail", Kind: "pool", Children: workers, Supervisor: &supervisor.Spec{
				Intensity: 5, Period: time.Minute,
				Backoff:  supervisor.Backoff{Initial: 100 * time.Millisecond, Max: 30 * time.Second, Jitter: 0.2},
				Parallel: true, // the workers do not depend on each other
			}},
			supervisor.Child{ID: "control", Kind: "control", Producer: supervisor.Service(log, serve)},
		)
		if err != nil {
			t.Error(err)
		}
		started.expect(t, "broker", "worker", "control")
	})
}

func TestReadmePoolStartsFourWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		started := make(startLog, 10)
		newWorker := started.producer("worker")
		pool := supervisor.Child{
			ID: "pool:mail", Kind: "pool", Size: 4,
			Template: func(n int) supervisor.Child {
				return supervisor.Child{ID: "mail/" + strconv.Itoa(n), Producer: newWorker}
			},
			Supervisor: &supervisor.Spec{Strategy: supervisor.Dynamic, Intensity: 5, Period: time.Minute, OnExhausted: supervisor.ParkAndRetry},
		}
		startAndStop(t, pool)
		started.expect(t, slices.Repeat([]string{"worker"}, 4)...)
	})
}

// slowCache takes a while to load.
type slowCache struct{ started startLog }

func (c slowCache) Load(context.Context) error {
	<-time.After(100 * time.Millisecond)
	c.started <- "cache"
	return nil
}

func (slowCache) Refresh(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

func TestReadmeServiceIsReadyBeforeTheNextChildStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		started := make(startLog, 10)
		cache := slowCache{started}
		child := supervisor.Child{ID: "cache", StartTimeout: time.Minute, Producer: supervisor.ServiceWithReady(log,
			func(ctx context.Context, ready func()) error {
				if err := cache.Load(ctx); err != nil {
					return err
				}
				ready() // the next child starts now
				return cache.Refresh(ctx)
			})}
		startAndStop(t, child, supervisor.Child{ID: "next", Producer: started.producer("next")})
		started.expect(t, "cache", "next")
	})
}

func TestReadmeAddWaitsForTheTree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		log := slog.New(slog.DiscardHandler)
		started := make(startLog, 10)
		first := supervisor.Child{ID: "first", Producer: started.producer("first")}
		extra := supervisor.Child{ID: "extra", Producer: started.producer("extra")}
		sys := supervisor.NewSystem(log)
		defer sys.Close()
		var err error

		ready := make(chan struct{})
		last := supervisor.Child{ID: "ready", Restart: supervisor.Temporary, Producer: supervisor.Service(log,
			func(context.Context) error {
				close(ready)
				return nil
			})}
		stopped := make(chan error, 1)
		go func() { stopped <- sys.Run(ctx, "root", supervisor.Spec{}, first, last) }()
		select {
		case <-ready:
			err = sys.Add(ctx, "root", extra)
		case err = <-stopped:
		}
		if err != nil {
			t.Fatal(err)
		}
		<-stopped
		started.expect(t, "first", "extra")
	})
}
