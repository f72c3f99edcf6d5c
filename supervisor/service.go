package supervisor

import (
	"context"
	"errors"
	"log/slog"
	"path"
	"strings"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/internal/guard"
)

// Service turns a blocking function into a supervised actor, and returns the value for
// Child.Producer. The actor calls run on its own goroutine. To stop, it cancels the context and waits
// for run to return; if that takes longer than the shutdown time, the actor is abandoned. If run
// returns without having been cancelled, even with nil, or if it panics or calls runtime.Goexit, the
// actor exits abnormally. An error that run returns after the cancellation is only logged. log may be
// nil.
func Service(log *slog.Logger, run func(context.Context) error) func() actor.Actor {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return func() actor.Actor { return &service{log: log, run: run} }
}

type service struct {
	log    *slog.Logger
	run    func(context.Context) error
	cancel context.CancelFunc
	asked  bool
}

// returned is the message with which the goroutine tells its actor that run has ended.
type returned struct{ err error }

// Drains implements Drainer.
func (s *service) Drains() {}

// Receive handles one message. It never blocks.
func (s *service) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *actor.Started:
		c, cancel := context.WithCancel(context.Background())
		s.cancel = cancel
		root, self := ctx.ActorSystem().Root, ctx.Self()
		// Goroutines: one that calls run and ends with it. A panic or Goexit is reported to the actor
		// as an error.
		go guard.Call(func() { root.Send(self, returned{s.run(c)}) },
			func(value any) { root.Send(self, returned{caught(value)}) })
	case *Drain:
		s.asked = true
		s.cancel()
	case returned:
		s.returned(ctx, m.err)
	case *actor.Stopping:
		s.cancel()
	}
}

func (s *service) returned(ctx actor.Context, err error) {
	switch {
	case !s.asked && err == nil:
		Quit(ctx, errReturnedEarly)
	case !s.asked:
		Quit(ctx, err)
	default:
		if err != nil && !errors.Is(err, context.Canceled) {
			s.log.Warn("error while stopping", "actor", strings.TrimSuffix(ctx.Self().Id, path.Ext(ctx.Self().Id)), "err", err)
		}
		Quit(ctx, nil)
	}
}
