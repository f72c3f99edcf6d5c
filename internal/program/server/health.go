package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/guard"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/control/metrics"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/probe"
	"github.com/magne-actors/magne-actors/internal/program/server/health"
	"github.com/magne-actors/magne-actors/internal/program/server/sdnotify"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/internal/version"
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
	// probeEvery is how often the broker is asked for queue lengths after a pool has stopped
	// receiving messages. probeAnyway is the interval at other times.
	probeEvery  = time.Second
	probeAnyway = 10 * time.Second
	// probeRest is the longest backoff when the broker does not answer. It is short because a broker
	// that comes back may have forgotten a consumer.
	probeRest = 5 * time.Second
	// glance is how long a status request waits for fresh queue lengths before it uses the last ones.
	glance = 30 * time.Millisecond
	// stuckAfter is how long an actor of the runtime may handle one message.
	stuckAfter = 10 * time.Second
)

// watch checks the health of a System, and reports it to Prometheus, the probes and systemd.
type watch struct {
	system    *actors.System // set before it runs
	judge     health.Judge
	judging   sync.Mutex // keeps samples in order; a counter that went back would look like a replaced pool
	prober    *health.Prober
	probe     *probe.Probe
	probeOff  bool
	collector *metrics.Collector
	figures   http.Handler
	notify    *sdnotify.Notifier
	start     *health.StartProbe
	quiet     quiet
	drops     dropWatch
	dialer    amqp.Dialer
	consumed  map[string]bool // the pools' own queues; only the prober's goroutine uses it
	atLimit   bool            // the pools need the prober's connection; only the prober's goroutine uses it
	log       *slog.Logger
	began     time.Time

	drift  func() []supervisor.Warning // how the configuration in force differs from the file; set before it runs
	warned []supervisor.Warning        // the warnings of the last report; guarded by judging
}

// newWatch creates a watch and adds its services to o. The caller must set w.system to the System
// that it makes from o.
func newWatch(ctx context.Context, f *config.File, o *actors.Options, log *slog.Logger) (*watch, error) {
	w := &watch{judge: health.Judge{StuckAfter: f.Control.StuckAfter}, log: log, began: time.Now()}
	dialer, _ := o.Dialer.(amqp.Dialer) // the program has no other kind
	w.prober = health.NewProber(health.ProberOptions{
		Dial: w.thrifty(w.afterDelivery(dialer, askerOf(f, o.Dialer))), Queues: w.queues, OnAnswer: w.onAnswer,
		Every: probeEvery, Idle: func() bool { return !w.quiet.due(time.Now(), w.system.Stats()) },
		Fresh: probeEvery / 2, MaxRest: probeRest,
	})
	w.collector = metrics.New(metrics.Source{
		Version:    version.Current(),
		Stats:      func() []actors.PoolStats { return w.system.Stats() },
		Tree:       func() *supervisor.Node { return w.system.Tree() },
		Work:       w.work,
		Store:      o.Store,
		Fleet:      func() *actors.FleetStatus { return w.system.Fleet().Status() },
		Reconnects: func() int64 { return w.system.Reconnects() },
	})
	w.figures = metrics.Handler(w.collector, log)
	w.notify = w.newNotifier(log)
	w.start = &health.StartProbe{Tree: func() *supervisor.Node { return w.system.Tree() }, Started: w.started}
	w.probe = probe.New(probe.Options{
		Dialer: dialer, Interval: f.Control.ProbeInterval, Logger: log,
		DelaysUsed: func() bool { return w.system.UsesDelayQueues() }, Waiting: w.waiting, Offline: w.offline,
	})
	w.probeOff = f.Control.ProbeInterval == 0
	w.dialer = dialer
	o.Services = append(o.Services, actors.Service{ID: proberID, Kind: treenode.Control, Run: w.poll})
	if f.Metrics.Listen != "" && !isReplica() {
		s, err := metrics.Listen(ctx, f.Metrics.Listen, metrics.Routes{Metrics: w.figures, Live: livez(w.alive), Ready: w.readyz(), Started: startedz(w.start)}, log)
		if err != nil {
			return nil, exit.Failed(exit.CodeError, err, "metrics.listen must be a free address of this machine")
		}
		o.Services = append(o.Services, actors.Service{ID: metricsID, Kind: treenode.Control, Run: s.Run})
	}
	if w.notify.Enabled() {
		o.Services = append(o.Services, actors.Service{ID: notifyID, Kind: treenode.Control, Run: w.notify.Run})
	}
	return w, nil
}

// poll runs the prober and the probe until ctx ends.
func (w *watch) poll(ctx context.Context) error {
	w.drops.Read = w.deathsIn(ctx, w.dialer)
	if w.probeOff {
		return w.prober.Run(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Goroutines: runs the probe, which must not delay the prober. It ends with ctx and is waited for.
	ended := make(chan error, 1)
	go func() {
		defer cancel()
		guard.Call(func() { ended <- w.probe.Run(ctx) }, func(v any) { ended <- fmt.Errorf("probe: panic: %v", v) })
	}()
	err := w.prober.Run(ctx)
	cancel()
	return errors.Join(err, <-ended)
}

// attach adds the health reports and metrics to the control API, and has supervision events counted.
// Call it after everything else in src and o is set.
func (w *watch) attach(src *control.Source, o *actors.Options) {
	src.Metrics = w.figures
	src.Work = w.work
	src.Report = func(ctx context.Context) (any, error) {
		r := w.report(ctx)
		return r, r.Err()
	}
	observe := o.Observe
	o.Observe = func(e supervisor.Event) {
		if observe != nil {
			observe(e)
		}
		w.collector.Observe(e)
		if e.Type == actors.EventConnected {
			w.prober.Outdate() // it could not connect before the pools
		}
	}
}

// quiet decides when to ask the broker for queue lengths. Only the prober's goroutine uses it.
type quiet struct {
	asked  time.Time
	queues map[string]health.Queue // the last answer
	stuck  bool                    // a pool was not ready at the last answer, so check again soon
	pools  map[string]still        // by pool name
}

// still is a pool's count of deliveries, and the time since which it has not changed.
type still struct {
	delivered int64
	since     time.Time
}

// due reports whether to ask the broker now. That is so every probeAnyway, and when a consuming pool
// with room has received nothing since the last check although it recently did or messages are
// waiting in its own queue. Idle pools therefore put little load on the broker.
func (q *quiet) due(now time.Time, pools []actors.PoolStats) bool {
	due := now.Sub(q.asked) >= probeAnyway || q.stuck
	next := make(map[string]still, len(pools))
	for i := range pools {
		p := &pools[i]
		s, known := q.pools[p.Pool]
		if !known || s.delivered != p.Delivered {
			s = still{p.Delivered, now}
		}
		due = due || !s.since.Equal(now) && p.Consuming && !p.Paused && (q.queues[p.Queue].Ready > 0 || now.Sub(s.since) <= probeAnyway)
		next[p.Pool] = s
	}
	q.pools = next
	if due {
		q.asked = now
	}
	return due
}

// answered records the broker's answer and the report made from it.
func (q *quiet) answered(a health.Answer, r health.Report) {
	q.queues = a.Queues
	q.stuck = false
	for _, p := range r.Pools {
		q.stuck = q.stuck || p.State == health.Unconfirmed || p.State == health.Hung || p.State == health.Connecting && !p.Ready
	}
}

// queues returns the queues to ask the broker about. A dead-letter queue exists once its pool has
// a consumer. The delay queues matter only while a pool does nothing but wait for them, and after a restart.
func (w *watch) queues() []string {
	var names []string
	delayed := false
	pools := w.system.Stats()
	w.atLimit = health.AtConnectionLimit(pools)
	w.consumed = map[string]bool{}
	w.drops.before = pools
	for _, s := range pools {
		w.consumed[s.Queue] = true
		names = append(names, s.Queue)
		if s.DeadQueue != "" && (s.Consuming || s.Suspended && s.Delivered > 0) {
			names = append(names, s.DeadQueue)
		}
		onlyWaits := s.InFlight == 0 && s.Deferred+s.Retrying > s.RetryingHere
		mayMissJobs := health.DefersOnBroker(&s) && time.Since(w.began) < health.LongestDeferral
		delayed = delayed || onlyWaits || mayMissJobs
	}
	if delayed {
		names = append(names, health.Delayed)
	}
	return names
}

func (w *watch) thrifty(dial func(context.Context) (health.Asker, error)) func(context.Context) (health.Asker, error) {
	known := map[string]health.Queue{}
	consumed := func(queue string) bool { return w.consumed[queue] }
	return func(ctx context.Context) (health.Asker, error) {
		a, err := dial(ctx)
		return thriftyAsker{a, consumed, known}, err
	}
}

// report checks the instance's health with fresh queue lengths.
func (w *watch) report(ctx context.Context) health.Report {
	return w.judged(w.prober.Ask(ctx))
}

// work returns the report for status and the web UI. It updates the tree immediately when a pool
// starts or stops hanging, so that the two agree in the output of status.
func (w *watch) work() control.Work {
	ctx, cancel := context.WithTimeout(context.Background(), glance)
	defer cancel()
	r := w.report(ctx)
	for _, p := range r.Pools {
		if p.Ready || p.State == health.Hung {
			w.system.Judged(p.Pool, p.Unready())
		}
	}
	return r.Work
}

// judged makes a report, and has the tree and the log show its warnings.
func (w *watch) judged(answer health.Answer) health.Report {
	w.judging.Lock()
	r := w.judge.Judge(health.Input{
		Now: time.Now(), Tree: w.system.Tree(), Pools: w.system.Stats(), Answer: answer, Probe: w.probe.Result(),
		Overdue: w.system.Overdue, AliveUntil: w.system.AliveUntil,
	})
	others := slices.Concat(w.drops.warnings(), w.drift())
	r.Work.Warnings = append(r.Work.Warnings, others...)
	before := w.warned
	found := slices.Concat(r.Found, others)
	w.warned = found
	w.system.SetWarnings(found)
	w.judging.Unlock() // a log that blocks must not block the probes
	for _, x := range missing(found, before) {
		w.log.Warn("warning raised", "kind", x.Kind, "name", x.Name, "cause", x.Cause, "remedy", x.Remedy)
	}
	for _, x := range missing(before, found) {
		w.log.Info("warning cleared", "kind", x.Kind, "name", x.Name)
	}
	return r
}

// missing returns the warnings of all that others does not have.
func missing(all, others []supervisor.Warning) []supervisor.Warning {
	return slices.DeleteFunc(slices.Clone(all), func(w supervisor.Warning) bool {
		return slices.ContainsFunc(others, func(o supervisor.Warning) bool { return o.Kind == w.Kind && o.Name == w.Name })
	})
}

// onAnswer handles each answer of the broker: it checks health and tells each pool the result.
func (w *watch) onAnswer(answer health.Answer) {
	w.drops.observe(w.system.Stats(), &answer)
	report := w.judged(answer)
	w.quiet.answered(answer, report)
	for _, p := range report.Pools {
		text, starved := p.Finding()
		w.system.Probed(p.Pool, answer.At, text, starved)
		w.system.Judged(p.Pool, p.Unready())
	}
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
	return http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) { w.report(r.Context()).ServeHTTP(out, r) })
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
		Status: func() string { return health.Summary(w.system.Tree(), w.system.Stats()) },
		Logger: log,
	})
}
