package server

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
)

// server is a service, such as an HTTP server, that keeps running when its node in the supervision tree is restarted.
// Under rest_for_one, restarting an earlier node restarts this one too, and the operator who
// requested that restart must still get a response.
type server struct {
	life  context.Context //nolint:containedctx // the server's lifetime, which is longer than any call
	serve func(ctx context.Context) error
	all   *sync.WaitGroup // the goroutines that servers.end waits for
	ended chan error      // receives the result of the running server; nil if none is running
}

// servers holds all servers of one instance.
type servers struct {
	life context.Context //nolint:containedctx // the lifetime of all servers
	stop context.CancelFunc
	all  sync.WaitGroup
}

func newServers(ctx context.Context) *servers {
	k := &servers{}
	k.life, k.stop = context.WithCancel(context.WithoutCancel(ctx))
	return k
}

// keep wraps serve as a service whose server survives restarts. serve blocks until its context ends.
func (k *servers) keep(serve func(ctx context.Context) error) func(ctx context.Context) error {
	s := &server{life: k.life, serve: serve, all: &k.all}
	return s.run
}

// end stops the servers and waits for them.
func (k *servers) end() {
	k.stop()
	k.all.Wait()
}

// around wraps run so that it returns only after the servers have stopped too. Signals are still
// handled until then.
func (k *servers) around(run func(ctx context.Context) error) func(ctx context.Context) error {
	return func(ctx context.Context) error {
		defer k.end()
		return run(ctx)
	}
}

// run is the supervised service. It starts the server unless that is running, and fails if the server
// fails.
func (s *server) run(ctx context.Context) error {
	if s.ended == nil && s.life.Err() == nil {
		s.ended = make(chan error, 1)
		// Goroutines: the server; recovers from panics, ends with the instance, and end waits for it.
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
	<-ctx.Done() // the server was stopped on purpose, and the tree will stop next
	return nil
}

// guarded calls serve and sends its result to ended, even after a panic or runtime.Goexit.
func (s *server) guarded(ended chan<- error) func() {
	return func() {
		err := errors.New("the server's goroutine exited unexpectedly")
		defer func() {
			if v := recover(); v != nil {
				err = fmt.Errorf("panic: %v\n%s", v, debug.Stack())
			}
			ended <- err
		}()
		err = s.serve(s.life)
	}
}
