package actors

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// TestChaosOfOperatorsThatOverlap starts random operations concurrently. The pool must end as if those that succeeded
// had run one after the other, and no job may be lost.
func TestChaosOfOperatorsThatOverlap(t *testing.T) {
	sequences := 500
	if testing.Short() {
		sequences = 100
	}
	for range sequences {
		seed := seeded.Uint64()
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newOverlap(t, seed).run() })
		})
	}
}

var errPlannedCrash = errors.New("planned crash")

// failOnPanics returns an observer that fails the test if an actor panics for any reason but errPlannedCrash.
func failOnPanics(t *testing.T) func(supervisor.Event) {
	t.Helper()
	return func(e supervisor.Event) {
		if p, ok := errors.AsType[*supervisor.PanicError](e.Err); ok && fmt.Sprint(p.Value) != errPlannedCrash.Error() {
			t.Errorf("%s panicked: %v\n%s", e.ID, p.Value, p.Stack)
		}
	}
}

// operatorSettings is the model of what operators can change in a pool with one slot for each worker.
type operatorSettings struct {
	paused          bool
	size, high, low int
}

func (s operatorSettings) resized(n int) operatorSettings {
	return operatorSettings{s.paused, n, n, min((n+1)/2, n-1)}
}

type operation struct {
	name   string
	do     func(context.Context) error
	effect func(operatorSettings) operatorSettings // nil if it has none

	began, ended int64 // positions in the sequence of all starts and ends
	err          error
}

func (o *operation) String() string {
	return fmt.Sprintf("\n%d..%d %s: %v", o.began, o.ended, o.name, o.err)
}

// explains reports whether the operations lead from one state to the other, in an order that their times allow.
func explains(all []*operation, from, to operatorSettings) bool {
	for i, next := range all {
		if slices.ContainsFunc(all, func(o *operation) bool { return o.ended < next.began }) {
			continue
		}
		if explains(slices.Concat(all[:i], all[i+1:]), next.effect(from), to) {
			return true
		}
	}
	return len(all) == 0 && from == to
}

// overlap is one random sequence. The operations change the pool "work", beside the pool "other".
type overlap struct {
	*rig
	random          *rand.Rand
	pool            Pool
	begun, finished [24]atomic.Int32 // by job
	operations      []*operation
	restarts, stops bool // whether the sequence has such operations
}

func newOverlap(t *testing.T, seed uint64) *overlap {
	t.Helper()
	o := &overlap{random: rand.New(rand.NewPCG(seed, 0))}
	o.restarts = o.random.IntN(2) == 0
	unlimited := &supervisor.Spec{Intensity: 100_000, Period: time.Second}
	o.pool = withQueue(Pool{Workers: 2, Slots: 1, High: 2, Low: 1, Supervise: unlimited, Mux: handlers(map[string]task.HandlerFunc{"t": o.handle})})
	other := o.pool
	other.Queue.Name = "other"
	o.rig = start(t, o.pool, func(options *Options) {
		options.Pools = append(options.Pools, other)
		options.Root = unlimitedRoot()
		options.PoolsSupervisor = unlimited
		options.Observe = failOnPanics(t)
		options.Logger = slog.New(slog.DiscardHandler)
	})
	for i := range o.begun {
		o.broker.Put([]string{"work", "other"}[i%2], broker.Publication{Body: fmt.Appendf(nil, `{"task":"t","id":"%d"}`, i)})
	}
	return o
}

func (o *overlap) handle(ctx context.Context, m *task.Message) error {
	i, _ := strconv.Atoi(m.ID)
	o.begun[i].Add(1)
	err := sleeper(time.Duration(1+i%3)*time.Second)(ctx, m)
	if err == nil {
		o.finished[i].Add(1)
	}
	return err
}

func (o *overlap) choose() *operation {
	s := o.system
	n := 1 + o.random.IntN(6)
	resize := func(m operatorSettings) operatorSettings { return m.resized(n) }
	file := resize(operatorSettings{})
	pool := o.pool
	pool.Workers, pool.High, pool.Low = n, file.high, file.low
	node := []string{"broker", "pools", "work", "router:work", "pool:work", "work/1"}[n-1]
	all := []*operation{
		{
			name: "pause", do: func(ctx context.Context) error { return s.Pause(ctx, "work") },
			effect: func(m operatorSettings) operatorSettings { m.paused = true; return m },
		},
		{
			name: "resume", do: func(ctx context.Context) error { return s.Resume(ctx, "work") },
			effect: func(m operatorSettings) operatorSettings { m.paused = false; return m },
		},
		{
			name: fmt.Sprint("limit ", n+10), do: func(ctx context.Context) error { return s.Limit(ctx, "work", n+10, n) },
			effect: func(m operatorSettings) operatorSettings { m.high, m.low = n+10, n; return m },
		},
		{
			name: fmt.Sprint("scale ", n), do: func(ctx context.Context) error { return s.Scale(ctx, "work", n) },
			effect: func(m operatorSettings) operatorSettings {
				if m.high == m.size {
					return resize(m)
				}
				m.size = n
				return m
			},
		},
		{name: fmt.Sprint("reload: restart ", n), do: func(ctx context.Context) error { return s.ReplacePool(ctx, pool) }, effect: resize},
		{name: fmt.Sprint("reload: scale ", n), do: func(ctx context.Context) error { return o.reloadWorkers(ctx, pool) }, effect: resize},
		{name: "reload: remove other", do: func(ctx context.Context) error { return s.RemovePool(ctx, "other") }},
	}
	if o.restarts {
		all = append(all,
			&operation{name: "restart " + node, do: func(ctx context.Context) error { return s.Restart(ctx, node) }},
			&operation{name: "crash", do: func(context.Context) error { s.tellBroker(&crashed{errPlannedCrash}); return nil }})
	}
	return all[o.random.IntN(len(all))]
}

// reloadWorkers does what a reload does if the number of workers has changed.
func (o *overlap) reloadWorkers(ctx context.Context, p Pool) error {
	return o.system.Exclusively(ctx, func(ctx context.Context) error {
		if err := o.system.Scale(ctx, "work", p.Workers); err != nil {
			return err
		}
		return o.system.Limit(ctx, "work", p.High, p.Low)
	})
}

// operate starts the operations at whole seconds, so that they often coincide with each other and with a job's end.
func (o *overlap) operate() {
	for range 8 {
		o.operations = append(o.operations, o.choose())
	}
	if o.stops = o.random.IntN(2) == 0; o.stops {
		o.operations = append(o.operations, &operation{name: "stop", do: func(context.Context) error { o.stop(); return nil }})
	}
	var position atomic.Int64
	var all sync.WaitGroup
	for _, op := range o.operations {
		after := time.Duration(o.random.IntN(5)) * time.Second
		all.Go(func() {
			wait(after)
			op.began = position.Add(1)
			op.err = op.do(o.t.Context())
			op.ended = position.Add(1)
		})
	}
	all.Wait()
}

func (o *overlap) run() {
	begin := time.Now()
	o.operate()
	if !o.stops {
		wait(time.Minute)
		begin = time.Now()
	}
	o.checkSettings()
	o.expect(o.finish())
	if took := time.Since(begin); took > 20*time.Second {
		o.t.Errorf("the shutdown ended after %v, although no job takes more than 3 s", took)
	}
	o.checkJobs()
	if o.t.Failed() {
		o.t.Log(o.operations)
	}
}

func (o *overlap) checkSettings() {
	var succeeded []*operation
	for _, op := range o.operations {
		switch {
		case op.effect == nil:
		case op.err == nil:
			succeeded = append(succeeded, op)
		case !o.stops:
			o.t.Errorf("%s was refused without a reason: %v", op.name, op.err)
		case !errors.Is(op.err, errShuttingDown) || strings.HasPrefix(op.name, "reload: scale"): // the shutdown may have ended it halfway
			return
		}
	}
	p, err := o.system.pools.find("work")
	if err != nil {
		o.t.Error(err)
		return
	}
	s := p.stats()
	got := operatorSettings{s.Suspended, int(s.Size), int(s.High), int(s.Low)}
	if !explains(succeeded, operatorSettings{}.resized(2), got) {
		o.t.Errorf("no order of the operations results in %+v", got)
	}
	consumers := o.broker.Consumers("work")
	if !o.stops && (s.Workers != s.Size || (consumers == 0) != got.paused) {
		o.t.Errorf("the pool has %d workers and %d consumers, but reports %+v", s.Workers, consumers, got)
	}
}

func (o *overlap) checkJobs() {
	left := slices.Concat(o.broker.Ready("work"), o.broker.Ready("other"))
	for i := range o.begun {
		body := fmt.Sprintf(`{"task":"t","id":"%d"}`, i)
		queued := slices.ContainsFunc(left, func(p broker.Publication) bool { return string(p.Body) == body })
		begun, finished := o.begun[i].Load(), o.finished[i].Load()
		lost := finished == 0 && !queued
		repeated := begun > 1 || begun == 1 && queued
		if lost || repeated && !o.restarts {
			o.t.Errorf("job %d began %d times and finished %d times; in the queue: %v", i, begun, finished, queued)
		}
	}
}
