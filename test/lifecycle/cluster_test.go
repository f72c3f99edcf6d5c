package lifecycle

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

// slots is how many jobs of a queue an instance runs at a time.
const slots = 8

// arguments tell a task which job it runs, and what to do.
type arguments struct{ Job, Fails, Takes int }

// cluster has the instances of one sequence, and what their tasks have done.
type cluster struct {
	dialer      amqp.Dialer
	observer    amqp.Dialer // without latency, for what only the test reads
	db          *sql.DB
	stall, late *atomic.Int64 // see slowDatabase; nil on servers
	instances   []*magne.Runtime
	began       time.Time

	mu      sync.Mutex
	runs    []*run
	fillers []*run
}

// must stops the sequence at an error that no operation may have; see cluster.guarded.
func must[T any](v T, err error) T {
	check(err)
	return v
}

type unexpected struct{ error }

func check(err error) {
	if err != nil {
		panic(unexpected{err})
	}
}

func (c *cluster) now() time.Duration { return time.Since(c.began) }

func definition(name string) magne.Func[arguments, int] {
	f := magne.Func[arguments, int]{Name: name, Queue: queueOf(name), Durable: name == durable}
	f.Retry = &task.RetryPolicy{MaxAttempts: maxAttempts, Initial: backoffOf(name), Max: backoffOf(name), Jitter: new(0.0)}
	switch name {
	case unique:
		f.Unique = "task"
	case limited:
		f.RateLimit = "1/s"
	}
	return f
}

// declareDelays declares the delay queues in advance, as the manual advises, so that no retry waits for that.
func (c *cluster) declareDelays(ctx context.Context) {
	s := must(c.observer.Dial(ctx))
	defer s.Close(ctx)
	check(s.Apply(ctx, delayqueue.TopologyFor(seconds(2*anHour))))
}

func (c *cluster) start(ctx context.Context) {
	roles := []magne.Role{filler.Do(c.runFiller)}
	for _, name := range []string{ordinary, longBackoff, unique, limited, durable, elsewhere} {
		roles = append(roles, definition(name).Do(c.handle))
	}
	c.startWith(ctx, slots, func(*actors.Options) {}, func() []magne.Role { return roles })
}

func (c *cluster) startWith(ctx context.Context, workers int, configure func(*actors.Options), roles func() []magne.Role) {
	for i := range c.instances {
		c.instances[i] = must(magne.Start(ctx, magne.Options{
			URL: c.dialer.URL, Concurrency: workers, Logger: slog.New(slog.DiscardHandler), Store: must(store.Open(ctx, c.db, store.Options{})),
			Configure: func(o *actors.Options) {
				o.Dialer = c.dialer
				o.CrashDir = ""
				configure(o)
			},
		}, roles()...))
	}
}

func (c *cluster) stop(ctx context.Context) (err error) {
	for i, m := range c.instances {
		if m != nil {
			err = errors.Join(err, m.Stop(ctx))
		}
		c.instances[i] = nil
	}
	return err
}

var errPlanned = errors.New("a planned failure")

func (c *cluster) handle(ctx context.Context, a arguments) (int, error) {
	m := task.Current(ctx)
	r := &run{job: a.Job, attempt: m.Attempt, start: c.now()}
	c.mu.Lock()
	failures := len(filter(c.runs, func(r *run) bool { return r.job == a.Job && r.outcome == failed }))
	c.runs = append(c.runs, r)
	c.mu.Unlock()

	err := work(ctx, a, failures)

	c.mu.Lock()
	defer c.mu.Unlock()
	r.end = c.now()
	switch {
	case err == nil:
		r.outcome = succeeded
	case errors.Is(err, errPlanned):
		r.outcome = failed
	case errors.Is(err, task.ErrSuspended):
		r.outcome = suspended
	default:
		r.outcome = interrupted
	}
	return a.Job, err
}

func work(ctx context.Context, a arguments, failures int) error {
	if task.Current(ctx).Name == durable {
		if _, err := task.WaitFor[int](ctx, "go", signalTimeout); err != nil && task.ErrorKind(err) != task.KindWaitTimeout {
			return err
		}
	}
	select {
	case <-time.After(seconds(a.Takes)):
	case <-ctx.Done():
		return ctx.Err()
	}
	if failures < a.Fails {
		return errPlanned
	}
	return nil
}
