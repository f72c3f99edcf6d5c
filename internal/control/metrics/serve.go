package metrics

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/control"
)

// answerTimeout is for a client that reads slowly.
const answerTimeout = scrapeTimeout + 10*time.Second

// Routes are the answers of a Server; each is needed.
type Routes struct {
	Metrics http.Handler // GET /metrics
	Live    http.Handler // GET /livez
	Ready   http.Handler // GET /readyz
}

// Server serves figures and probes over TCP, in plain HTTP and to everybody who can
// reach the address; and nothing that would change anything. Make it with Listen.
type Server struct {
	address string
	routes  http.Handler
	log     *slog.Logger
	bound   atomic.Pointer[net.Listener] // until it is served
}

// Listen binds the address, host:port, so that a wrong one is known before anything
// is started. It serves nothing before Run. log may be nil.
func Listen(ctx context.Context, address string, r Routes, log *slog.Logger) (*Server, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", r.Metrics)
	mux.Handle("GET /livez", r.Live)
	mux.Handle("GET /readyz", r.Ready)
	s := &Server{address: address, log: log, routes: mux}
	l, err := s.listen(ctx)
	if err != nil {
		return nil, err
	}
	s.bound.Store(&l)
	return s, nil
}

func (s *Server) listen(ctx context.Context) (net.Listener, error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", s.address)
	if err != nil {
		return nil, fmt.Errorf("metrics: %w", err)
	}
	return l, nil
}

// Addr is where the Server listens, or nil once Run has been called.
func (s *Server) Addr() net.Addr {
	if l := s.bound.Load(); l != nil {
		return (*l).Addr()
	}
	return nil
}

// Run answers until ctx ends, and then returns nil; requests that are being
// answered get one more second. Called again after a failure it binds the address
// again. It is for one goroutine at a time.
func (s *Server) Run(ctx context.Context) error {
	var l net.Listener
	if first := s.bound.Swap(nil); first != nil {
		l = *first
	} else {
		var err error
		if l, err = s.listen(ctx); err != nil {
			return err
		}
	}
	s.log.Info("metrics served", "address", l.Addr().String())
	if err := control.AnswerOn(ctx, l, &http.Server{Handler: s.routes, WriteTimeout: answerTimeout}, s.log); err != nil {
		return fmt.Errorf("metrics: serve %s: %w", s.address, err)
	}
	return nil
}

// Close releases the address of a Server whose Run was never called.
func (s *Server) Close() error {
	if l := s.bound.Swap(nil); l != nil {
		return (*l).Close()
	}
	return nil
}
