package server

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control/metrics"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/health"
	"github.com/magne-actors/magne-actors/internal/program/monitor"
	"github.com/magne-actors/magne-actors/internal/program/server/sdnotify"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// The ids of the monitoring nodes in the supervision tree. No pool can have these names.
const (
	proberID  = "control:prober"
	metricsID = "control:metrics"
	notifyID  = "control:systemd"
)

const (
	liveTimeout = 2 * time.Second
	// stuckAfter is how long an actor of the runtime may handle one message.
	stuckAfter = 10 * time.Second
)

// watch reports the health of a System to Prometheus, the probes and systemd.
type watch struct {
	*monitor.Monitor
	system *actors.System // set before it runs
	notify *sdnotify.Notifier
	start  *health.StartProbe
}

// newWatch creates a watch and adds its services to o. The caller must attach it to the System that
// it makes from o. The probes and the watchdog outlast restarts in the tree, because a slow restart of the pools would
// otherwise look like a hung instance.
func newWatch(ctx context.Context, f *config.File, o *actors.Options, api *servers, log *slog.Logger) (*watch, error) {
	dialer, _ := o.Dialer.(amqp.Dialer) // the program has no other kind
	w := &watch{Monitor: monitor.New(monitor.Options{
		Dialer: dialer, Queues: queuesOf(f), Store: (*jobstore.Store)(o.Store), Logger: log,
		StuckAfter: f.Control.StuckAfter, ProbeInterval: f.Control.ProbeInterval,
	})}
	w.notify = w.newNotifier(log)
	w.start = &health.StartProbe{Tree: func() *supervisor.Node { return w.system.Tree() }, Started: w.started}
	o.Services = append(o.Services, actors.Service{ID: proberID, Kind: treenode.Control, Run: w.Run})
	if f.Metrics.Listen != "" && !isReplica() {
		s, err := metrics.Listen(ctx, f.Metrics.Listen, metrics.Routes{Metrics: w.Metrics, Live: livez(w.alive), Ready: w.readyz(), Started: startedz(w.start)}, log)
		if err != nil {
			return nil, exit.Failed(exit.CodeError, err, "metrics.listen must be a free address of this machine")
		}
		o.Services = append(o.Services, actors.Service{ID: metricsID, Kind: treenode.Control, Run: api.keep(s.Run)})
	}
	if w.notify.Enabled() {
		o.Services = append(o.Services, actors.Service{ID: notifyID, Kind: treenode.Control, Run: api.keep(w.notify.Run)})
	}
	return w, nil
}

func queuesOf(f *config.File) (queues []broker.Queue) {
	for i := range f.Pools {
		queues = append(queues, f.Pools[i].BrokerQueue())
	}
	return queues
}

// alive returns nil if the runtime responds to a message and none of its actors hangs.
func (w *watch) alive(ctx context.Context) error {
	if err := w.system.Ping(ctx); err != nil {
		return err
	}
	return health.Stuck(w.system.Tree(), time.Now(), stuckAfter)
}

func (w *watch) started() bool { return health.Started(w.system.Tree(), w.system.Stats()) }

// stopping tells the probe and systemd that the shutdown has begun.
func (w *watch) stopping() {
	w.start.Stopping()
	w.notify.Stopping()
}

func startedz(probe *health.StartProbe) http.Handler {
	return livez(func(context.Context) error { return probe.Check() })
}

func (w *watch) readyz() http.Handler {
	return http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) { w.Report(r.Context()).ServeHTTP(out, r) })
}

func livez(alive func(context.Context) error) http.Handler {
	return http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), liveTimeout)
		defer cancel()
		if err := alive(ctx); err != nil {
			http.Error(out, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(out, "ok")
	})
}

// newNotifier returns the notifier for systemd. It pings the watchdog only while alive succeeds, so
// systemd restarts an instance that hangs.
func (w *watch) newNotifier(log *slog.Logger) *sdnotify.Notifier {
	return sdnotify.New(sdnotify.Options{
		Up:     w.started,
		Alive:  w.alive,
		Ended:  supervisor.ErrNotRunning,
		Status: func() string { return health.Summary(w.system.Tree(), w.system.Stats()) },
		Logger: log,
	})
}
