package backup

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

// The kinds of jobs. Each is a task, except that a delayed job is a plain one.
const (
	plain     = "plain"
	delayed   = "delayed"
	retried   = "retried"
	limited   = "limited"
	unique    = "unique"
	sleeping  = "sleeping"
	signalled = "signalled"
	failing   = "failing"
)

var kinds = []string{plain, delayed, retried, limited, unique, sleeping, sleeping, signalled, failing}

const (
	workQueue   = "work"
	fillerQueue = "filler"
	signalName  = "go"
)

// job is the argument of every task. Its result is its id.
type job struct {
	ID   string        `json:"id"`
	Kind string        `json:"kind"`
	Key  int           `json:"key"`
	Wait time.Duration `json:"wait"`
}

func taskOf(kind string) magne.Func[job, string] {
	f := magne.Func[job, string]{Name: kind, Queue: workQueue, Concurrency: 16}
	switch kind {
	case delayed:
		f.Name = plain
	case retried: // the first retry waits in the router, and the second on the broker
		f.Retry = &task.RetryPolicy{MaxAttempts: 10, Initial: 100 * time.Millisecond, Factor: 25, Max: 2500 * time.Millisecond}
	case limited:
		f.MaxRunning = 1
		f.Per = "kwarg:key"
	case unique:
		f.Unique = "kwarg:key"
	case sleeping, signalled:
		f.Durable = true
	}
	return f
}

var filler = magne.Job[string]{Name: "filler", Queue: fillerQueue}

func runJob(ctx context.Context, j job) (string, error) {
	switch j.Kind {
	case retried:
		if task.Current(ctx).Attempt < 3 {
			return "", errors.New("not yet")
		}
	case limited, unique:
		select {
		case <-time.After(j.Wait / 5):
		case <-ctx.Done():
			return "", ctx.Err()
		}
	case sleeping:
		return stepAndSleep(ctx, j)
	case signalled:
		return task.WaitFor[string](ctx, signalName, time.Hour)
	case failing:
		return "", task.Discard(errors.New("planned"))
	}
	return j.ID, nil
}

func stepAndSleep(ctx context.Context, j job) (id string, err error) {
	for range 3 {
		if id, err = task.Step(ctx, "step", func(context.Context) (string, error) { return j.ID, nil }); err != nil {
			return "", err
		}
		if err = task.Sleep(ctx, "sleep", j.Wait); err != nil {
			return "", err
		}
	}
	return id, nil
}

// program is a Go program that runs the jobs of a data directory.
type program struct {
	*magne.Runtime
	dir string
	db  *sql.DB
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startProgram(t *testing.T, dir string) *program {
	t.Helper()
	db, err := database.Open("sqlite:"+filepath.Join(dir, "jobs.db"), database.Options{})
	check(t, err)
	t.Cleanup(func() { db.Close() })
	records, err := store.Open(t.Context(), db, store.Options{Lease: 3 * time.Second})
	check(t, err)
	roles := []magne.Role{filler.Do(func(context.Context, string) error { return nil })}
	for _, kind := range []string{plain, retried, limited, unique, sleeping, signalled, failing} {
		roles = append(roles, taskOf(kind).Do(runJob))
	}
	crashDir := t.TempDir()
	r, err := magne.Start(t.Context(), magne.Options{Dir: dir, Store: records, Logger: slog.New(slog.DiscardHandler), Configure: func(o *actors.Options) {
		o.CrashDir = crashDir
		for i := range o.Pools {
			o.Pools[i].Store = o.Pools[i].Queue.Name != fillerQueue
		}
	}}, roles...)
	check(t, err)
	t.Cleanup(func() { check(t, r.Stop(context.WithoutCancel(t.Context()))) })
	return &program{r, dir, db}
}

// history has the sends that have returned.
type history struct {
	jobs    []job
	signals []string // the ids of their jobs
}

// workload sends jobs and signals until its context ends.
type workload struct {
	mu   sync.Mutex
	sent history
}

func (w *workload) history() history {
	w.mu.Lock()
	defer w.mu.Unlock()
	return history{slices.Clone(w.sent.jobs), slices.Clone(w.sent.signals)}
}

func (w *workload) note(change func(*history)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(&w.sent)
}

// every calls send at most once in each interval, until stop is called.
func every(t *testing.T, interval time.Duration, send func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var sender sync.WaitGroup
	sender.Go(func() {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for ; ctx.Err() == nil; <-ticker.C {
			if err := send(ctx); err != nil && ctx.Err() == nil {
				t.Errorf("send: %v", err)
				return
			}
		}
	})
	stop = func() {
		cancel()
		sender.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// startWorkload sends up to 100 jobs a second.
func startWorkload(t *testing.T, p *program, seed uint64) *workload {
	w := new(workload)
	random := rand.New(rand.NewPCG(seed, 1))
	var count int
	var unsignalled []string
	every(t, 10*time.Millisecond, func(ctx context.Context) error {
		count++
		j := job{ID: fmt.Sprint("j", count), Kind: kinds[random.IntN(len(kinds))], Key: random.IntN(2), Wait: time.Duration(random.Int64N(int64(time.Second)))}
		options := []magne.Option{magne.ID(j.ID)}
		if j.Kind == delayed {
			options = append(options, magne.In(3*j.Wait))
		}
		if _, err := taskOf(j.Kind).Send(ctx, p, j, options...); err != nil {
			return err
		}
		w.note(func(h *history) { h.jobs = append(h.jobs, j) })
		if j.Kind == signalled {
			unsignalled = append(unsignalled, j.ID)
		}
		if len(unsignalled) <= random.IntN(20) {
			return nil
		}
		id := unsignalled[0]
		unsignalled = unsignalled[1:]
		if _, err := magne.Signal(ctx, p, id, signalName, id); err != nil {
			return err
		}
		w.note(func(h *history) { h.signals = append(h.signals, id) })
		return nil
	})
	return w
}

// startFiller sends up to 32 MiB a second that are soon acked, so that the broker has to compact its log.
func startFiller(t *testing.T, p *program) {
	body := strings.Repeat("x", 512<<10)
	every(t, time.Second/64, func(ctx context.Context) error {
		_, err := filler.Send(ctx, p, body)
		return err
	})
}
