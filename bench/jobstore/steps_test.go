//go:build unix

package jobstore

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

var (
	sleepers = flag.Int("sleepers", 2000, "how many jobs sleep in BenchmarkSleepers")
	idleFor  = flag.Duration("idle", time.Second, "how long BenchmarkSleepers measures an idle instance")
)

// BenchmarkSleepers compares an idle instance that has 1,000 sleeping jobs with one that has -sleepers
// more. It then measures how long a signal takes to wake a job among them.
func BenchmarkSleepers(b *testing.B) {
	if testing.Short() {
		b.Skip("it starts servers")
	}
	b.Run("sqlite", func(b *testing.B) { benchmarkSleepers(b, "sqlite:"+filepath.Join(b.TempDir(), "jobs.db")) })
	b.Run("postgres", func(b *testing.B) { benchmarkSleepers(b, testenv.StartPostgres(b).URL) })
}

func benchmarkSleepers(b *testing.B, url string) {
	const warmUp, signals = 1000, 100
	ctx, woken := b.Context(), make(chan time.Time, signals)
	records, err := store.Open(ctx, open(b, url), store.Options{})
	check(b, err)
	sleeper := magne.Job[bool]{Name: "sleeper"}
	o := magne.Options{URL: testenv.RabbitMQ(b), Store: records, Concurrency: 256, Logger: slog.New(slog.DiscardHandler)}
	m, err := magne.Start(ctx, o, sleeper.Do(func(ctx context.Context, waits bool) (err error) {
		if !waits {
			return task.Sleep(ctx, "sleep", 30*24*time.Hour)
		}
		if _, err = task.WaitFor[any](ctx, "wake", time.Hour); err == nil {
			woken <- time.Now()
		}
		return err
	}))
	check(b, err)
	defer func() { check(b, m.Stop(context.Background())) }()
	suspend := func(prefix string, n int, waits bool) {
		want := m.System().Stats()[0].Suspensions + int64(n)
		var senders sync.WaitGroup
		for first := range 100 {
			senders.Go(func() {
				for i := first; i < n; i += 100 {
					if _, err := sleeper.Send(ctx, m, waits, magne.ID(fmt.Sprint(prefix, i))); err != nil {
						b.Error(err)
					}
				}
			})
		}
		senders.Wait()
		for m.System().Stats()[0].Suspensions < want && !b.Failed() {
			<-time.After(100 * time.Millisecond)
		}
	}

	suspend("first", warmUp, false)
	heapBefore, cpuBefore := idleCost(b)
	suspend("more", *sleepers, false)
	heap, cpu := idleCost(b)
	suspend("waits", signals, true)
	var waits []float64
	for i := range signals {
		began := time.Now()
		_, err := magne.Signal(ctx, m, fmt.Sprint("waits", i), "wake", true)
		check(b, err)
		waits = append(waits, (<-woken).Sub(began).Seconds()*1000)
	}
	slices.Sort(waits)
	report(b, map[string]float64{
		"heap-before-MB": heapBefore, "heap-MB": heap, "idle-cpu-before-%": cpuBefore, "idle-cpu-%": cpu,
		"wake-median-ms": waits[signals/2], "wake-max-ms": waits[signals-1],
	})
}

// idleCost returns the live heap of this process, and the share of one core that it uses while it is idle.
func idleCost(b *testing.B) (megabytes, percent float64) {
	runtime.GC()
	before := cpuTime(b)
	<-time.After(*idleFor)
	used := cpuTime(b) - before
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / 1e6, 100 * used.Seconds() / idleFor.Seconds()
}

func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	check(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkLoop compares the CPU time of a durable job that has 400 rounds of a step and a sleep with one
// that has 40. With a restart after each round, the ratio should be 10. The time includes SQLite and the
// embedded broker.
func BenchmarkLoop(b *testing.B) {
	if testing.Short() {
		b.Skip("it takes several seconds")
	}
	type loop struct {
		Rounds  int
		Restart bool
	}
	records, err := store.Open(b.Context(), open(b, "sqlite:"+filepath.Join(b.TempDir(), "jobs.db")), store.Options{})
	check(b, err)
	looper := magne.Func[loop, int]{Name: "loop", Durable: true}
	m, err := magne.Start(b.Context(), magne.Options{InMemory: true, Store: records, Logger: slog.New(slog.DiscardHandler)}, looper.Do(func(ctx context.Context, l loop) (int, error) {
		for i := range l.Rounds {
			_, err := task.Step(ctx, "work", func(context.Context) (int, error) { return i, nil })
			if err := errors.Join(err, task.Sleep(ctx, "pause", 0)); err != nil {
				return 0, err
			}
			if l.Restart {
				return 0, task.Restart(ctx, loop{l.Rounds - 1, true})
			}
		}
		return 0, nil
	}))
	check(b, err)
	defer func() { check(b, m.Stop(context.Background())) }()
	cost := func(l loop) float64 {
		before := cpuTime(b)
		_, err := looper.Call(b.Context(), m, l)
		check(b, err)
		return (cpuTime(b) - before).Seconds()
	}
	cost(loop{Rounds: 10}) // warms up
	short := cost(loop{Rounds: 40})
	report(b, map[string]float64{
		"40-rounds-ms": 1000 * short, "growth": cost(loop{Rounds: 400}) / short, "growth-with-restart": cost(loop{400, true}) / cost(loop{40, true}),
	})
}
