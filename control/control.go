package control

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/program/library"
	"github.com/magne-actors/magne-actors/internal/program/web"
)

// Options are the optional settings of [Serve] and [New].
type Options struct {
	Broker *embedded.Broker // the embedded broker of this process, or nil
	Logger *slog.Logger     // for warnings and users' actions; default: the System's logger

	// StuckAfter and ProbeInterval are control.stuck_after and control.probe_interval of magne.yaml.
	// The default is one minute, and a negative value turns the check off.
	StuckAfter, ProbeInterval time.Duration
}

// Serve checks the health of s, and serves the control API and the web UI on the unix socket at path until
// ctx ends. It then returns nil. If path is empty, it uses the same socket as `magne-actors run`, so that
// commands in the program's directory need no --socket.
//
// It returns an error immediately if it cannot listen, for example because another process is listening
// there. docs/reference/control-api.md describes the API.
func Serve(ctx context.Context, path string, s *actors.System, o Options) error {
	c, err := New(s, o)
	if err != nil {
		return err
	}
	defer c.server.Close()
	return c.Serve(ctx, path)
}

// Server is for a program that also serves the web UI or the metrics itself. They work while
// [Server.Serve] is running.
type Server struct{ server *library.Server }

// New returns a Server for s. It does not block.
func New(s *actors.System, o Options) (*Server, error) {
	server, err := library.New(s, library.Options{
		Broker: o.Broker, Logger: o.Logger,
		StuckAfter: max(0, cmp.Or(o.StuckAfter, time.Minute)), ProbeInterval: max(0, cmp.Or(o.ProbeInterval, time.Minute)),
	})
	if err != nil {
		return nil, err
	}
	return &Server{server}, nil
}

// Serve blocks and serves like the function [Serve].
func (s *Server) Serve(ctx context.Context, path string) error { return s.server.Serve(ctx, path, nil) }

// UI returns the web UI as a handler for that path of the program's own HTTP server, such as
// "/admin/jobs/". It does not authenticate, and lets users see and change everything, so put it behind the
// program's login. It rejects cross-origin posts.
func (s *Server) UI(path string) http.Handler { return web.Mount(s.server, path, false) }

// ReadOnlyUI is like [Server.UI], but refuses all changes.
func (s *Server) ReadOnlyUI(path string) http.Handler { return web.Mount(s.server, path, true) }

// Metrics returns a collector to use in place of metrics.New. It also has the queue lengths and the
// pools' conditions.
func (s *Server) Metrics() prometheus.Collector { return s.server.Metrics() }
