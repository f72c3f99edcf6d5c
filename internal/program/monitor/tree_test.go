package monitor

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/health"
	"github.com/magne-actors/magne-actors/internal/test/fakebroker"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

func TestTheTreeIsHealthyAsSoonAsThePoolHasSubscribed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		mux := task.NewMux()
		mux.Handle("t", task.HandlerFunc(func(context.Context, *task.Message) error { return nil }))
		pool := actors.Pool{Name: "p", Queue: broker.Queue{Name: "q", Dead: &broker.Queue{Name: "dead"}}, Codec: codec.JSON{}, Mux: mux}
		system, err := actors.New(actors.Options{Dialer: fakebroker.New(), Logger: log, Pools: []actors.Pool{pool}})
		if err != nil {
			t.Fatal(err)
		}
		var source control.Source
		t.Cleanup(New(Options{Logger: log}).Attach(Subject{System: system, Drift: func() []supervisor.Warning { return nil }}, &source))
		var running sync.WaitGroup
		running.Go(func() { _ = system.Run(t.Context()) })
		t.Cleanup(running.Wait)
		synctest.Wait()

		system.Judged("p", "is not consuming") // a check that began before the subscription
		if got := control.TreeHealth(source.Tree()); got != control.Healthy {
			t.Errorf("got %v, want a healthy tree", got)
		}
	})
}

func TestAPoolThatIsStillNotReadyKeepsItsReason(t *testing.T) {
	stuck := &supervisor.Node{ID: "router:a", State: "consuming", Consumer: &supervisor.Consumer{Unready: "is stuck"}}
	clearUnready(unreadyRouters(stuck), []health.Pool{{Pool: "a"}, {Pool: "b", Ready: true}})
	if got := stuck.Consumer.Unready; got != "is stuck" {
		t.Errorf("got the reason %q, want it unchanged", got)
	}
}
