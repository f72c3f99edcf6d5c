package server

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
)

// server outlives its node of the tree: a node that is restarted only because one before
// it was, as rest_for_one has it, finds the server as it was, and who has asked for just
// that gets an answer.
type server struct {
	life  context.Context //nolint:containedctx // of the server, which no call bounds
	serve func(ctx context.Context) error
	all   *sync.WaitGroup // of what end waits for
	ended chan error      // of the server that runs; nil: none does
}

// servers are those of one instance.
type servers struct {
	life context.Context //nolint:containedctx // of all of them
	stop context.CancelFunc
	all  sync.WaitGroup
}

func newServers(ctx context.Context) *servers {
	k := &servers{}
	k.life, k.stop = context.WithCancel(context.WithoutCancel(ctx))
	return k
}

// keep returns the service of a server. serve blocks until its context ends.
func (k *servers) keep(serve func(ctx context.Context) error) func(ctx context.Context) error {
	s := &server{life: k.life, serve: serve, all: &k.all}
	return s.run
}

// end ends the servers and waits for them.
func (k *servers) end() {
	k.stop()
	k.all.Wait()
}

// around has run return when the servers have ended as well: until then there is
// somebody to hear signals.
func (k *servers) around(run func(ctx context.Context) error) func(ctx context.Context) error {
	return func(ctx context.Context) error {
		defer k.end()
		return run(ctx)
	}
}

// run is the service: one of it runs at a time. It fails with its server.
func (s *server) run(ctx context.Context) error {
	if s.ended == nil && s.life.Err() == nil {
		s.ended = make(chan error, 1)
		// Goroutines: a server that outlives its node of the tree; recovers, ends with the
		// instance, and is waited for.
		s.all.Go(s.guarded(s.ended))
	}
	select {
	case err := <-s.ended:
		s.ended = nil
		if s.life.Err() == nil {
			return err
		}
	case <-ctx.Done():
		return nil
	}
	<-ctx.Done() // the server was told to end, and the tree will be
	return nil
}

// guarded calls serve and tells ended how that went, whatever happens in it.
func (s *server) guarded(ended chan<- error) func() {
	return func() {
		err := errors.New("its goroutine has ended")
		defer func() {
			if v := recover(); v != nil {
				err = fmt.Errorf("panic: %v\n%s", v, debug.Stack())
			}
			ended <- err
		}()
		err = s.serve(s.life)
	}
}
