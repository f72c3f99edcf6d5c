package monitor

import (
	"context"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/fakebroker"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

type namedCodec struct {
	task.Codec
	name string
}

func (c namedCodec) Name() string { return c.name }

// backlog is a pool whose two Python processes have spent 10 s in jobs that wait for I/O.
type backlog struct {
	origin
	workers
	stats    actors.PoolStats
	work     control.PoolWork
	warnings []supervisor.Warning
	elapsed  time.Duration
	occupied float64
	cpu      time.Duration // of each process; 0 if it cannot be measured
}

func newBacklog() *backlog {
	pool := &actors.Pool{Name: "a-b", Mode: actors.Process, Codec: namedCodec{}, Process: &process.Options{Concurrency: 1, MaxConcurrency: 5000}}
	return &backlog{
		origin: origin{file: "/app/magne.yaml"}, workers: workers{pool: pool, count: 2, each: 1, cpus: 1, sdk: "py/1", pids: []int{1, 2}},
		stats:   actors.PoolStats{Workers: 2, Size: 2, Running: 2, Rise: 1000, Outcomes: actors.Outcomes{Succeeded: 500}},
		work:    control.PoolWork{Condition: control.Busy, Queued: 100},
		elapsed: 10 * time.Second, occupied: 0.95, cpu: 100 * time.Millisecond,
	}
}

// configure lets the pool set the concurrency.
func (b *backlog) configure(codec string, each int) {
	b.pool.Codec = namedCodec{name: codec}
	b.pool.Process = &process.Options{Concurrency: each}
	b.each = each
}

// shareMaximum gives the pool half of the processes of a command line. Another busy pool has the rest.
func (b *backlog) shareMaximum(codec string, each int) {
	b.configure(codec, each)
	b.flags = true
	b.pool.Size = &actors.Size{Max: 4, Share: codec}
	b.stats.MaxSize = 4
}

// addSharedProcess adds a worker without a process of its own.
func (b *backlog) addSharedProcess() {
	b.pool.Size = &actors.Size{SharedProcesses: true}
	b.count++
	b.addProcesses(&supervisor.Node{Shares: "shared:1"})
}

func (b *backlog) result() string {
	if !waitsForWorkers(&b.work, &b.stats, b.warnings) {
		return ""
	}
	m := measurement{pids: []int{1, 2}, slots: b.slots()}
	b.stats.Outcomes.SuccessTime = time.Duration(b.occupied * float64(b.slots()) * float64(b.elapsed))
	m.update(m.start.at.Add(b.elapsed), &b.stats, &b.workers, func(int) (time.Duration, bool) { return b.cpu, b.cpu > 0 })
	return b.advice(&b.workers, &b.stats, m.factor)
}

func TestAdviceNamesTheSettingWhereTheUserSetsIt(t *testing.T) {
	for want, change := range map[string]func(*backlog){
		"20 jobs at once instead of 2, set `Worker(concurrency=10)`": func(*backlog) {},
		"`Worker(concurrency=3)`":                                    func(b *backlog) { b.cpu = time.Second },
		"`Worker(concurrency=4)`":                                    func(b *backlog) { b.stats.Rise, b.stats.High = 0, 8 },
		"`Worker(concurrency=5)`":                                    func(b *backlog) { b.pool.Process.MaxConcurrency = 5 },
		"`new Worker({ concurrency: 100 })`":                         func(b *backlog) { b.sdk, b.each = "node/1", 20 },
		"`child.Options{Concurrency: 10}`":                           func(b *backlog) { b.sdk = "go/1" },
		"and `pools.a-b.concurrency` to 20 in magne.yaml":            func(b *backlog) { b.configure("json", 2) },
		"`pools.a-b.workers` to 8":                                   func(b *backlog) { b.sdk = "sh/1" },
		"`pools.a-b.size.max` to 8":                                  func(b *backlog) { b.sdk, b.pool.Size = "", &actors.Size{} },
		"`MAGNE_POOLS_A_B_WORKERS=8`":                                func(b *backlog) { b.sdk, b.file = "", "-" },
		"`pools.a-b.slots` to 10":                                    func(b *backlog) { b.pool.Mode = actors.Oneshot },
		"magne.yaml, then run `magne-actors reload`":                 func(b *backlog) { b.sdk = "sh/1" },
		"Python program, then restart the instance":                  func(b *backlog) { b.quota = 2 },
		"run in that many threads":                                   func(b *backlog) { b.each = 2 },
		"`Concurrency: 10` in each `magne.Job`":                      func(b *backlog) { b.pool.Mode, b.library = actors.Coroutine, true },
		"`--concurrency 8`":                                          func(b *backlog) { b.configure("celery", 1); b.flags = true },
		"`--concurrency 40`":                                         func(b *backlog) { b.configure("celery", 4); b.flags = true },
		"`--threads 40`":                                             func(b *backlog) { b.shareMaximum("dramatiq", 4) },
		"`Worker(concurrency=6)`":                                    func(b *backlog) { b.addSharedProcess(); b.cpu = 400 * time.Millisecond },
		"`pools.a-b.workers` to 12":                                  func(b *backlog) { b.addSharedProcess(); b.sdk = "" },
		"`--threads 80`":                                             func(b *backlog) { b.configure("dramatiq", 8); b.flags = true },
		"set `pools.a-b.concurrency` to 80":                          func(b *backlog) { b.configure("dramatiq", 8) },
	} {
		b := newBacklog()
		change(b)
		if got := b.result(); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
}

func TestNoAdviceWithoutEvidenceThatItHelps(t *testing.T) {
	for name, change := range map[string]func(*backlog){
		"the jobs have a limit":   func(b *backlog) { b.limited = 500 },
		"CPU-bound":               func(b *backlog) { b.cpu = 1500 * time.Millisecond },
		"CPU time is unknown":     func(b *backlog) { b.cpu = 0 },
		"a process was replaced":  func(b *backlog) { b.pids[0] = 3 },
		"a short burst":           func(b *backlog) { b.elapsed = time.Second },
		"few jobs have ended":     func(b *backlog) { b.stats.Outcomes.Succeeded = 2 },
		"no backlog":              func(b *backlog) { b.work.Queued = 1 },
		"the slots wait for jobs": func(b *backlog) { b.occupied = 0.5 },
		"a throttle":              func(b *backlog) { b.stats.Throttle = &supervisor.Throttle{} },
		"jobs wait for a limit":   func(b *backlog) { b.work.Backlog = control.Backlog{"task:a": 1} },
		"jobs are deferred":       func(b *backlog) { b.stats.PutOff = 1 },
		"a shared limit":          func(b *backlog) { b.pool.Size = &actors.Size{Running: 2} },
		"a part of the processes": func(b *backlog) { b.shareMaximum("celery", 1) },
		"a part of the threads":   func(b *backlog) { b.shareMaximum("celery", 4); b.pool.Size.Running = 4 },
		"watermarks":              func(b *backlog) { b.stats.Rise, b.stats.High = 0, 3 },
		"paused":                  func(b *backlog) { b.work.Condition = control.Paused },
		"a slow store":            func(b *backlog) { b.warnings = []supervisor.Warning{{Kind: "store_slow"}} },
		"a hanging task":          func(b *backlog) { b.work.Overdue = 1 },
		"autoscaling has room":    func(b *backlog) { b.stats.MaxSize = 4 },
		"one job at a time":       func(b *backlog) { b.count = 1 },
		"concurrency: 1":          func(b *backlog) { b.configure("json", 1) },
		"HTTP tasks":              func(b *backlog) { b.pool.Mode = actors.Coroutine },
		"a container's CPU limit": func(b *backlog) { b.quota = 1.5 },
		"a process's CPU limit":   func(b *backlog) { b.pool.Process.Spec.Limits.CPU = 0.2 },
		"already high":            func(b *backlog) { b.each = 60 },
	} {
		b := newBacklog()
		change(b)
		if got := b.result(); got != "" {
			t.Errorf("%s: got %q, want no advice", name, got)
		}
	}
}

func TestGoJobsThatComputeUnderOneLockGetNoAdvice(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(16)) // one busy CPU is a small part of this machine
	mux := task.NewMux()
	mux.Handle("mail", task.HandlerFunc(func(context.Context, *task.Message) error { return nil }))
	pool := actors.Pool{Name: "work", Queue: amqp.QuorumQueue("work"), Codec: codec.JSON{}, Workers: 1, Slots: 16, Mux: mux}
	system, err := actors.New(actors.Options{Dialer: fakebroker.New(), Pools: []actors.Pool{pool}})
	if err != nil {
		t.Fatal(err)
	}
	const elapsed = 10 * time.Second
	s := &actors.PoolStats{Pool: "work", Workers: 1, High: 16, Outcomes: actors.Outcomes{Succeeded: 500, SuccessTime: 16 * elapsed}}
	w := workersOf(system, s)
	for cpu, want := range map[time.Duration]bool{elapsed: false, elapsed / 10: true} {
		m := measurement{pids: w.pids, slots: w.slots()}
		m.update(m.start.at.Add(elapsed), s, w, func(int) (time.Duration, bool) { return cpu, true })
		if got := (origin{library: true}).advice(w, s, m.factor); (got != "") != want {
			t.Errorf("%v of CPU time in %v: got %q, want advice: %t", cpu, elapsed, got, want)
		}
	}
}
