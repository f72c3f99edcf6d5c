package jobstore

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

const (
	waitJobs  = 10000
	waitSlots = 16
	waitTask  = 20 * time.Millisecond
)

// BenchmarkWaits sends jobs and waits until all have ended: first with one wait for the last job, and
// then with a concurrent wait for each. The waits begin when the jobs begin to run.
func BenchmarkWaits(b *testing.B) {
	if testing.Short() {
		b.Skip("it starts servers")
	}
	config, err := pgx.ParseConfig(testenv.StartPostgres(b).URL)
	check(b, err)
	w := &waitBench{b: b, job: magne.Func[int, int]{Name: "waits"}}
	config.Tracer = w
	db := stdlib.OpenDB(*config)
	defer db.Close()
	db.SetMaxOpenConns(8)
	db.SetMaxIdleConns(8)
	o := magne.Options{URL: testenv.RabbitMQ(b), Concurrency: waitSlots, Logger: slog.New(slog.DiscardHandler)}
	o.Store, err = store.Open(b.Context(), db, store.Options{})
	check(b, err)
	w.Runtime, err = magne.Start(b.Context(), o, w.job.Do(w.work))
	check(b, err)
	defer func() { check(b, w.Stop(context.Background())) }()

	one, all := w.measure("one", 1), w.measure("all", waitJobs)
	report(b, map[string]float64{
		"one-wait-s": one.seconds, "all-waits-s": all.seconds, "slowdown": all.seconds / one.seconds,
		"one-wait-queries/s": one.queries / one.seconds, "all-waits-queries/s": all.queries / all.seconds, "requests/wait": all.requests / waitJobs,
	})
}

// waitBench counts the queries of an instance, and the requests that its callers send through the broker.
type waitBench struct {
	*magne.Runtime
	b    *testing.B
	job  magne.Func[int, int]
	open sync.RWMutex // locked while the jobs are being sent

	queries, requests, lastEnd atomic.Int64
}

func (w *waitBench) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	w.queries.Add(1)
	return ctx
}

func (w *waitBench) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func (w *waitBench) Call(ctx context.Context, queue string, m *task.Message, opts ...publisher.TaskOption) (json.RawMessage, error) {
	w.requests.Add(1)
	return w.Runtime.Call(ctx, queue, m, opts...)
}

func (w *waitBench) work(_ context.Context, n int) (int, error) {
	w.open.RLock()
	defer w.open.RUnlock()
	<-time.After(waitTask)
	w.lastEnd.Store(time.Now().UnixNano())
	return n, nil
}

type waitFigures struct{ seconds, queries, requests float64 }

// measure sends all jobs, and waits for that many of the last ones.
func (w *waitBench) measure(prefix string, waits int) waitFigures {
	ctx := w.b.Context()
	concurrently := func(from int, f func(id string, n int) error) {
		var all sync.WaitGroup
		for n := from; n < waitJobs; n++ {
			all.Go(func() {
				if err := f(fmt.Sprint(prefix, n), n); err != nil {
					w.b.Error(err)
				}
			})
		}
		all.Wait()
	}
	w.open.Lock()
	concurrently(0, func(id string, n int) error {
		if n == waitJobs-1 {
			return nil
		}
		_, err := w.job.Send(ctx, w.Runtime, n, magne.ID(id))
		return err
	})
	_, err := w.job.Send(ctx, w.Runtime, waitJobs-1, magne.ID(fmt.Sprint(prefix, waitJobs-1))) // after all others, so that it runs last
	check(w.b, err)
	w.queries.Store(0)
	w.requests.Store(0)
	began := time.Now()
	w.open.Unlock()
	concurrently(waitJobs-waits, func(id string, n int) error {
		result, err := w.job.Wait(ctx, w, id)
		if err == nil && result != n {
			return fmt.Errorf("job %s: got the result %d, want %d", id, result, n)
		}
		return err
	})
	return waitFigures{time.Unix(0, w.lastEnd.Load()).Sub(began).Seconds(), float64(w.queries.Load()), float64(w.requests.Load())}
}
