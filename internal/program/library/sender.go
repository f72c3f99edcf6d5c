package library

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/monitor"
	"github.com/magne-actors/magne-actors/internal/program/web"
	"github.com/magne-actors/magne-actors/internal/version"
)

// A request starts a new poll if the last one is older than pollAfter, and waits for it if the last one is older
// than waitAfter. So an open view is not delayed by an instance that does not reply.
const (
	pollAfter = 3 * time.Second
	waitAfter = 15 * time.Second
)

// Sender serves the web UI of a process that only sends jobs. It polls the broker and the workers only while
// somebody has a view open.
//
// It never calls jobstore.Store.Run, which would delete records according to this process's settings.
type Sender struct {
	page   *web.Page
	poller poller // only Run uses it
	log    *slog.Logger

	last    atomic.Pointer[polled]
	changed atomic.Pointer[time.Time] // when the last action ended
	wanted  chan struct{}             // capacity 1; requests send, Run receives; never closed
	stopped chan struct{}             // closed by Run
}

// polled is the result of one poll.
type polled struct {
	work         control.Work
	fleet        *fleet.Status
	otherStore   bool
	began, ended time.Time
	replaced     chan struct{} // closed by Run when there is a newer result
}

// NewSender returns a Sender for a process that sends to these queues. The caller must run it.
func NewSender(o *actors.Options, queues []broker.Queue) *Sender {
	dialer := dialerOf(o.Dialer, nil)
	dialer.ConnectionName = "magne-actors page"
	records := (*jobstore.Store)(o.Store)
	s := &Sender{poller: newPoller(dialer, records, queues), log: cmp.Or(o.Logger, slog.Default()), wanted: make(chan struct{}, 1), stopped: make(chan struct{})}
	s.last.Store(&polled{replaced: make(chan struct{})})
	s.changed.Store(new(time.Time))
	source := control.Source{
		Version: version.Current(), Logs: control.NewLogs(slog.DiscardHandler),
		Work:  func() control.Work { return s.last.Load().work },
		Fleet: func() *fleet.Status { return s.last.Load().fleet },
		Tasks: func() ([]control.Task, error) { return nil, nil },
	}
	if records != nil {
		source.Jobs = checkedJobs{records, s.checkStore}
		source.Schedules = func(ctx context.Context, q fleet.ScheduleQuery, limit int) (fleet.SchedulePage, error) {
			if err := s.checkStore(); err != nil {
				return fleet.SchedulePage{}, err
			}
			return control.SchedulesIn(records)(ctx, q, limit)
		}
	}
	s.page = monitor.NewPage(source, monitor.PageOptions{
		Dialer: dialer, Queues: queues, Store: records, Logger: o.Logger, Instance: o.Fleet.Name, HideBodies: o.HideBodies, OnlySends: true,
		Broker: config.Broker{URL: config.Secret(urlsOf(&dialer)[0])}.Address(), CheckStore: s.checkStore,
	})
	return s
}

func (s *Sender) checkStore() error {
	if s.last.Load().otherStore {
		return errOtherStore
	}
	return nil
}

// Metrics returns an empty collector, because the workers export all metrics.
func (*Sender) Metrics() prometheus.Collector { return prometheus.NewRegistry() }

// Run blocks until ctx ends. Call it only once.
func (s *Sender) Run(ctx context.Context) {
	defer close(s.stopped)
	if err := runAll(ctx, []func(context.Context) error{s.page.Run, s.pollOnRequest}); err != nil {
		s.log.Error("the web UI has stopped until the program is restarted; jobs can still be sent", "err", err)
	}
}

func (s *Sender) pollOnRequest(ctx context.Context) error {
	for {
		select {
		case <-s.wanted:
		case <-ctx.Done():
			return nil
		}
		began := time.Now()
		o := s.poller.poll(ctx)
		old := s.last.Swap(&polled{work: o.work(began), fleet: o.fleet, otherStore: o.hasOtherStore(), began: began, ended: time.Now(), replaced: make(chan struct{})})
		close(old.replaced)
	}
}

// ServeHTTP serves the web UI below control.PagePath, without authentication. It may block for one poll.
func (s *Sender) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.refresh(r.Context())
	select {
	case <-s.stopped:
		http.Error(w, "The web UI has stopped.", http.StatusServiceUnavailable)
		return
	default:
	}
	s.page.ServeHTTP(w, r)
	if r.Method == http.MethodPost {
		s.changed.Store(new(time.Now()))
	}
}

func (s *Sender) refresh(ctx context.Context) {
	last := s.last.Load()
	mustWait := time.Since(last.ended) > waitAfter || last.began.Before(*s.changed.Load())
	if mustWait || time.Since(last.ended) > pollAfter {
		select {
		case s.wanted <- struct{}{}:
		default:
		}
	}
	if mustWait {
		select {
		case <-last.replaced:
		case <-s.stopped:
		case <-ctx.Done():
		}
	}
}

var errOtherStore = errors.New("the workers use another job store: set MAGNE_STORE_URL of this process to their database")

// checkedJobs refuses to use a job store that the workers do not use. Its lists would be empty, and a
// cancellation would seem to succeed.
type checkedJobs struct {
	control.Jobs
	check func() error
}

func (j checkedJobs) Get(ctx context.Context, id string) (jobstore.Record, error) {
	if err := j.check(); err != nil {
		return jobstore.Record{}, err
	}
	return j.Jobs.Get(ctx, id)
}

func (j checkedJobs) Cancel(ctx context.Context, id string) (jobstore.Record, error) {
	if err := j.check(); err != nil {
		return jobstore.Record{}, err
	}
	return j.Jobs.Cancel(ctx, id)
}
