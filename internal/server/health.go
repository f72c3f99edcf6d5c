package server

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/control/metrics"
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/server/health"
	"github.com/magne-actors/magne-actors/internal/server/sdnotify"
	"github.com/magne-actors/magne-actors/internal/version"
	"github.com/magne-actors/magne-actors/supervisor"
)

// The nodes of what looks at the instance. No pool can have such a name.
const (
	proberID  = "control:prober"
	metricsID = "control:metrics"
	notifyID  = "control:systemd"
)

const (
	liveTimeout = 2 * time.Second
	// probeEvery is how often the broker is asked what waits when a pool gets nothing any
	// more, and probeAnyway how often in any case.
	probeEvery  = time.Second
	probeAnyway = 10 * time.Second
	// probeRest is the longest time without an attempt to ask a broker that does not
	// answer: a consumer may be forgotten by one that comes back.
	probeRest = 5 * time.Second
	// glance is how long somebody who looks waits for the broker; then its last answer will do.
	glance = 30 * time.Millisecond
	// stuckAfter is how long an actor of the runtime may handle one message.
	stuckAfter = 10 * time.Second
)

// watch is what tells others how a System is doing: Prometheus, probes, systemd.
type watch struct {
	system    *actors.System // set before it runs
	judge     health.Judge
	judging   sync.Mutex // counters that came out of order would look like a pool that has begun anew
	prober    *health.Prober
	collector *metrics.Collector
	figures   http.Handler
	notify    *sdnotify.Notifier
	quiet     quiet
	log       *slog.Logger

	drift  func() []supervisor.Warning // how the configuration in force differs from the file; set before it runs
	warned []supervisor.Warning        // of the last report; guarded by judging
}

// newWatch adds to o what a watch needs. The System that is made of o becomes
// its system. The error is ready to be returned by a command.
func newWatch(ctx context.Context, f *config.File, o *actors.Options, log *slog.Logger) (*watch, error) {
	w := &watch{judge: health.Judge{StuckAfter: f.Control.StuckAfter}, log: log}
	w.prober = health.NewProber(health.ProberOptions{
		Dial: w.thrifty(askerOf(f, o.Dialer)), Queues: w.queues, Told: w.told,
		Every: probeEvery, Idle: func() bool { return !w.quiet.due(time.Now(), w.system.Stats()) },
		Fresh: probeEvery / 2, MaxRest: probeRest,
	})
	w.collector = metrics.New(metrics.Source{
		Version:    version.Current(),
		Stats:      func() []actors.PoolStats { return w.system.Stats() },
		Tree:       func() *supervisor.Node { return w.system.Tree() },
		Work:       w.work,
		Fleet:      func() *actors.FleetStatus { return w.system.Fleet().Status() },
		Reconnects: func() int64 { return w.system.Reconnects() },
	})
	w.figures = metrics.Handler(w.collector, log)
	w.notify = w.newNotifier(log)
	o.Services = append(o.Services, actors.Service{ID: proberID, Kind: "control", Run: w.prober.Run})
	if f.Metrics.Listen != "" && !isCopy() {
		s, err := metrics.Listen(ctx, f.Metrics.Listen, metrics.Routes{Metrics: w.figures, Live: livez(w.alive), Ready: w.readyz()}, log)
		if err != nil {
			return nil, exit.Failed(exit.CodeError, err, "metrics.listen must be a free address of this machine")
		}
		o.Services = append(o.Services, actors.Service{ID: metricsID, Kind: "control", Run: s.Run})
	}
	if w.notify.Enabled() {
		o.Services = append(o.Services, actors.Service{ID: notifyID, Kind: "control", Run: w.notify.Run})
	}
	return w, nil
}

// attach gives a control socket what it shows of w, and w what it counts. It comes
// after whatever else is set in src and o.
func (w *watch) attach(src *control.Source, o *actors.Options) {
	src.Metrics, src.Work = w.figures, w.work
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
	}
}

// quiet decides when the broker is asked. It is the prober's.
type quiet struct {
	asked time.Time
	waits bool             // by the last answer, some pool has something to get
	stuck bool             // by the last one, a pool is not ready: the tree says so until the next answer
	pools map[string]still // by name
}

// still is how much a pool had got at the last look, and since when.
type still struct {
	delivered int64
	since     time.Time
}

// due is whether the broker must be asked: a pool that consumes and has room has got
// nothing since the last look, after it got something not long ago or while something
// waits; or nobody has asked for a while. A fleet of idle pools asks seldom.
func (q *quiet) due(now time.Time, pools []actors.PoolStats) bool {
	due := now.Sub(q.asked) >= probeAnyway || q.stuck
	next := make(map[string]still, len(pools))
	for i := range pools {
		p := &pools[i]
		s, known := q.pools[p.Pool]
		if !known || s.delivered != p.Delivered {
			s = still{p.Delivered, now}
		}
		due = due || !s.since.Equal(now) && p.Consuming && !p.Paused && (q.waits || now.Sub(s.since) <= probeAnyway)
		next[p.Pool] = s
	}
	q.pools = next
	if due {
		q.asked = now
	}
	return due
}

// answered notes what the broker has said.
func (q *quiet) answered(a health.Answer, r health.Report) {
	q.waits, q.stuck = false, false
	for _, queue := range a.Queues {
		q.waits = q.waits || queue.Ready > 0
	}
	for _, p := range r.Pools {
		q.stuck = q.stuck || p.State == health.Unconfirmed || p.State == health.Hung || p.State == health.Connecting && !p.Ready
	}
}

// queues returns the queues to ask the broker about. A dead-letter queue exists once its pool has
// a consumer. The delay queues matter only while a pool does nothing but wait for them.
func (w *watch) queues() []string {
	var names []string
	delayed := false
	for _, s := range w.system.Stats() {
		if names = append(names, s.Queue); s.DeadQueue != "" && (s.Consuming || s.Suspended && s.Delivered > 0) {
			names = append(names, s.DeadQueue)
		}
		delayed = delayed || s.InFlight == 0 && s.Deferred+s.Retrying > s.RetryingHere
	}
	if delayed {
		names = append(names, health.Delayed)
	}
	return names
}

func (w *watch) thrifty(dial func(context.Context) (health.Asker, error)) func(context.Context) (health.Asker, error) {
	known := map[string]health.Queue{}
	consumed := func(queue string) bool {
		return slices.ContainsFunc(w.system.Stats(), func(s actors.PoolStats) bool { return s.Queue == queue })
	}
	return func(ctx context.Context) (health.Asker, error) {
		a, err := dial(ctx)
		return thriftyAsker{a, consumed, known}, err
	}
}

// report is whether the instance does its work.
func (w *watch) report(ctx context.Context) health.Report {
	return w.judged(w.prober.Ask(ctx))
}

// work is the report for people. The tree learns at once that a pool hangs, or no longer
// does, so that status does not contradict itself.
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
	r := w.judge.Judge(health.Input{Now: time.Now(), Tree: w.system.Tree(), Pools: w.system.Stats(), Answer: answer, Overdue: w.system.Overdue})
	drift := w.drift()
	r.Work.Warnings = append(r.Work.Warnings, drift...)
	before, found := w.warned, slices.Concat(r.Found, drift)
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

// told tells each pool what the broker has just said of its queue.
func (w *watch) told(answer health.Answer) {
	report := w.judged(answer)
	w.quiet.answered(answer, report)
	for _, p := range report.Pools {
		text, starved := p.Finding()
		w.system.Probed(p.Pool, answer.At, text, starved)
		w.system.Judged(p.Pool, p.Unready())
	}
}

// alive returns nil when the runtime has handled a message, and none of its actors
// hangs in one.
func (w *watch) alive(ctx context.Context) error {
	if err := w.system.Ping(ctx); err != nil {
		return err
	}
	return health.Stuck(w.system.Tree(), time.Now(), stuckAfter)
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

// newNotifier tells systemd, if it is there, how the instance is doing. The
// watchdog is fed when the root supervisor has handled a message and no actor of
// the runtime hangs; not by a timer alone.
func (w *watch) newNotifier(log *slog.Logger) *sdnotify.Notifier {
	return sdnotify.New(sdnotify.Options{
		Up:     func() bool { return health.Started(w.system.Tree(), w.system.Stats()) },
		Alive:  w.alive,
		Status: func() string { return health.Summary(w.system.Tree(), w.system.Stats()) },
		Logger: log,
	})
}
