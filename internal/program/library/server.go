package library

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/guard"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/logtap"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/monitor"
	"github.com/magne-actors/magne-actors/internal/program/storage"
	"github.com/magne-actors/magne-actors/internal/program/web"
	"github.com/magne-actors/magne-actors/internal/spool"
	"github.com/magne-actors/magne-actors/internal/version"
)

// Options configure a Server. The zero value works.
type Options struct {
	Broker   *embedded.Broker // nil without an embedded broker
	Logger   *slog.Logger     // default: that of the System
	StoreURL string           // for the commands `doctor` and `backup`; empty if it is unknown

	StuckAfter, ProbeInterval time.Duration // as in config.Control
}

// Server serves one System.
type Server struct {
	options   Options
	system    *actors.System
	dialer    amqp.Dialer
	monitor   *monitor.Monitor
	source    control.Source
	overrides overrides
	detach    []func()

	page    func() *web.Page // creates the web UI on the first request
	opened  chan struct{}    // closed by the first call of page
	serving atomic.Bool
}

// New returns a Server. It records the System's events and log until Close.
func New(system *actors.System, o Options) (*Server, error) {
	if system == nil {
		return nil, errors.New("control: the System is nil: a program that only sends jobs has nothing to inspect")
	}
	of := system.Options()
	o.Logger = cmp.Or(o.Logger, of.Logger)
	s := &Server{options: o, system: system, dialer: dialerOf(of.Dialer, o.Broker), opened: make(chan struct{})}
	if s.dialer.URL == control.UnknownBroker {
		o.ProbeInterval = 0
	}
	s.monitor = monitor.New(monitor.Options{
		Dialer: s.dialer, Queues: s.queues(), Store: s.system.Store(), Logger: o.Logger, StuckAfter: o.StuckAfter, ProbeInterval: o.ProbeInterval,
	})
	s.monitor.Judge.Library = true
	s.page = sync.OnceValue(s.newPage)
	s.source = control.Source{Version: version.Current(), Logs: control.NewLogs(slog.DiscardHandler), Configuration: s.configuration, Page: s}
	s.detach = []func(){
		s.monitor.Attach(monitor.Subject{System: system, QueueOf: s.queueOf, Drift: s.warnings}, &s.source),
		logtap.Attach(of.Logger, s.source.Logs.Handler()),
	}
	s.monitor.Collector.Meet(system.Tree())
	s.source.Operator = control.OperatorFunc(s.do)
	places := storageOf(&of, o)
	storage.NoteStore(places)
	s.source.Storage = storage.Describe(places, s.system.Store())
	s.source.Stop = sync.OnceFunc(s.terminate)
	if b := o.Broker; b != nil {
		s.source.Broker = func() any { return b.Status() }
		s.source.DialBroker = b.Dial
	} else if needsTunnel(&s.dialer) {
		s.source.DialBroker = s.dialTunnel
	}
	return s, nil
}

// storageOf returns where the program keeps its jobs.
func storageOf(system *actors.Options, o Options) control.Storage {
	var brokerDir, spoolDir string
	if o.Broker != nil {
		brokerDir = o.Broker.Status().Dir
	}
	if s, ok := system.Spool.(*spool.Spool); ok {
		spoolDir = s.Dir()
	}
	places := storage.New(brokerDir, o.StoreURL, spoolDir)
	if system.Store != nil && o.StoreURL == "" {
		places.Store = control.StoreUnknown
	}
	return places
}

// terminate sends SIGTERM to this process, whose own code decides how it stops. A second signal usually kills it.
func (s *Server) terminate() {
	if s.source.Stopping() {
		return
	}
	self, err := os.FindProcess(os.Getpid())
	if err == nil {
		err = self.Signal(syscall.SIGTERM)
	}
	if err != nil {
		s.options.Logger.Error("cannot stop on request: stop the program in another way", "err", err)
	}
}

// Close stops recording events and log records.
func (s *Server) Close() {
	for _, stop := range s.detach {
		stop()
	}
}

// Metrics returns the collector of all metrics, including those of the health check.
func (s *Server) Metrics() prometheus.Collector { return s.monitor.Collector }

// Serve runs the health check and serves the control socket until ctx ends or one of them fails. An
// empty socket means the default path. gate may be nil; otherwise it serves the web UI on TCP.
func (s *Server) Serve(ctx context.Context, socket string, gate *web.Gate) error {
	if s.serving.Swap(true) {
		return errors.New("control: Serve is already running")
	}
	defer s.serving.Store(false)
	defer s.clearFindings()
	src := s.source
	src.Program = "magne-actors"
	if socket = cmp.Or(socket, strings.TrimRight(os.Getenv("MAGNE_CONTROL_SOCKET"), "\r\n")); socket == "" {
		socket = control.DefaultSocket(os.Getenv)
		src.Origin = control.NewOrigin("-")
		src.SharedSocket = true
	}
	log := s.options.Logger
	services := []func(context.Context) error{
		s.monitor.Run, s.runPage, func(ctx context.Context) error { return control.Serve(ctx, socket, src, log) },
	}
	if gate != nil {
		services = append(services, func(ctx context.Context) error { return gate.Serve(ctx, s, log) })
	}
	return runAll(ctx, services)
}

// runAll runs the services until ctx ends or one of them returns.
func runAll(ctx context.Context, services []func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(services))
	var all sync.WaitGroup
	for i, run := range services {
		// Goroutines: one for each service; runAll waits for them.
		all.Go(func() {
			defer cancel()
			guard.Call(func() { errs[i] = run(ctx) }, func(v any) { errs[i] = fmt.Errorf("control: panic: %v", v) })
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// clearFindings removes the results of the health check from the tree, where they would become outdated.
func (s *Server) clearFindings() {
	s.system.SetWarnings(nil)
	for _, p := range s.pools() {
		s.system.Judged(p.Name, "")
	}
}

func (s *Server) pools() []actors.Pool { return s.system.Options().Pools }

func (s *Server) queues() (all []broker.Queue) {
	for _, p := range s.pools() {
		all = append(all, p.Queue)
	}
	return all
}

func (s *Server) queueOf(pool string) (broker.Queue, bool) {
	for _, p := range s.pools() {
		if p.Name == pool && pool != jobstore.Queue {
			return p.Queue, true
		}
	}
	return broker.Queue{}, false
}

func (s *Server) newPage() *web.Page {
	defer close(s.opened)
	of := s.system.Options()
	address := "embedded"
	if s.options.Broker == nil {
		address = config.Broker{URL: config.Secret(urlsOf(&s.dialer)[0])}.Address()
	}
	return monitor.NewPage(s.source, monitor.PageOptions{
		Dialer: s.dialer, Queues: s.queues(), Store: s.system.Store(), Logger: s.options.Logger,
		Instance: of.Fleet.Name, Broker: address, HideBodies: of.HideBodies,
	})
}

func (s *Server) runPage(ctx context.Context) error {
	select {
	case <-s.opened:
		return s.page().Run(ctx)
	case <-ctx.Done():
		return nil
	}
}

// ServeHTTP serves the web UI below control.PagePath, without authentication.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !s.serving.Load() {
		http.Error(w, "The web UI is not running. The program is starting or stopping, or has not called control.Server.Serve.", http.StatusServiceUnavailable)
		return
	}
	s.page().ServeHTTP(w, r)
}
