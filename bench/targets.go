package main

import (
	"fmt"
	"math"
	"runtime"
	"slices"

	"github.com/magne-actors/magne-actors/bench/internal/report"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// target is a task queue, in one configuration, that the compare command measures.
type target struct {
	report.Target

	works         []string // the workloads that it takes part in
	manySleepers  bool     // whether it runs the larger default size of the Sleep workload
	estimatedRate int      // empty tasks per second on a fast machine, used to size the first run
	slots         int      // concurrent tasks per process; 0 means as many as the workload needs
	shortSlots    int      // if slots is 0, the concurrent tasks per process when they do not sleep
	most          int      // maximum concurrency per process, beyond which more processes are started; 0 means no limit
	oneProcess    bool     // whether a Python or Node.js target has one process instead of one for each core
	live          bool     // whether the jobs are sent while the worker runs, instead of before
	modules       []string // required interpreters, Python modules and npm packages
	uses          string   // what else it needs: usesCollector, usesSQLite or serverPostgres
	store         store
	// command returns the command line, which may begin with VAR=value words as in a shell. If single
	// is set, the command starts only one process and is run once for each process needed.
	command func(t *trial) string
	single  bool

	defaults, tuned setup // for the workloads IODefault and IO
}

const (
	usesCollector = "a span collector"
	usesSQLite    = "SQLite"
)

// store describes the server and queue that hold a target's jobs.
type store struct {
	server string
	queue  func(name string) broker.Queue // nil unless the server is an AMQP broker
	codec  task.Codec
	ids    bool // whether each job gets a random id
	// client is the command of a program that takes the argument "feed" (see childFeed), and also
	// "remove" if queue is nil. It is empty if the benchmark publishes the jobs itself, with codec.
	client      string
	timedClient string // replaces an empty client in the timed workloads
	bulk        bool   // whether client sends many jobs in one call
	inWorker    bool   // whether the worker reads the batches and sends them, in place of a client
	module      string // the Go module of the target's library
}

func quorumStore() store {
	return store{server: serverRabbit, queue: amqp.QuorumQueue, codec: codec.JSON{}}
}

// targets returns all targets, in the order of the report's rows.
func targets() []*target {
	workers := slices.Concat(firstTaskTargets(), fsyncTargets(), goTargets(), recordTargets(), nodeTargets(), pythonTargets(), monitoredTargets(), dramatiqTargets())
	for _, c := range workers {
		if c.works == nil {
			c.works = []string{report.Empty, report.Large, report.Sleep, report.Latency}
		}
		if slices.Contains(c.modules, "celery") || slices.Contains(c.modules, "dramatiq") {
			c.works = append(c.works, report.Nested, report.Live, report.OneSend)
		}
	}
	return slices.Concat(ioTargets(), workers, oneshotTargets(), stepTargets(), sendTargets(), optionTargets(), featureTargets())
}

func goTargets() []*target {
	return []*target{
		{
			Target:        report.Target{Name: "magne-go", Label: "magne-actors, Go, no records", About: "`magne.Start` on a quorum queue; the number is `Concurrency`."},
			works:         []string{report.Empty, report.Large, report.Sleep, report.Live, report.Latency},
			estimatedRate: 60_000, store: quorumStore(), manySleepers: true, single: true, shortSlots: 1000, command: goCommand("bench worker magne"),
		},
		{
			Target: report.Target{
				Name: "bare", Label: "amqp091-go without a task queue", Against: "magne-go",
				About: "A loop that consumes a quorum queue on one channel and decodes the arguments. The number is its prefetch count. It acks short jobs 50 at a time.",
			},
			estimatedRate: 60_000, store: quorumStore(), manySleepers: true, most: math.MaxUint16, single: true, shortSlots: 1000, command: goCommand("bench worker bare"),
		},
		{
			Target: report.Target{
				Name: "asynq", Label: "asynq, Redis without fsync", Against: "magne-go",
				About: "Redis persistence is off. An empty queue is polled every 10 ms instead of every second. The number is the total `Concurrency` of ten servers in one process.",
			},
			works:         []string{report.Empty, report.Large, report.Sleep, report.Live, report.Latency, report.OneSend},
			estimatedRate: 8000, store: store{server: serverRedis, client: "peers asynq", module: "github.com/hibiken/asynq"}, single: true, shortSlots: 100, command: goCommand("peers asynq work"),
		},
		{
			Target:        report.Target{Name: "magne-embedded", Label: "magne-actors, Go, embedded broker", About: "`magne.Start`, with `magne-actors broker` in place of RabbitMQ: over TCP, with fsync before each confirm."},
			estimatedRate: 100_000, store: store{server: serverEmbedded, queue: amqp.QuorumQueue, codec: codec.JSON{}}, single: true, shortSlots: 1000, command: goCommand("bench worker magne"),
		},
	}
}

func bullMQModules() []string { return []string{"node", "bullmq", "ioredis"} }

func bullMQStore() store { return store{server: serverRedis, client: "node app_bullmq.js", bulk: true} }

func nodeTargets() []*target {
	const app = "PROGRAM=node APP=app_magne.js "
	works := []string{report.Empty, report.Large, report.Latency}
	return []*target{
		{
			Target: report.Target{Name: "magne-node", Label: "magne-actors, Node.js, concurrency 100", About: "The Node.js SDK on a quorum queue, in one process."},
			works:  works, estimatedRate: 30_000, oneProcess: true, modules: []string{"node"}, store: quorumStore(),
			command: fixedCommand(app + "WORKERS=1 CONCURRENCY=100 magne-actors run -c concurrent.yaml"),
		},
		{
			Target: report.Target{
				Name: "bullmq", Label: "BullMQ, Redis without fsync, no records", Against: "magne-node",
				About: "One process, with ioredis. Completed jobs are removed. Redis persistence is off.",
			},
			works: append(works, report.Live, report.OneSend, report.Wait), estimatedRate: 20_000, oneProcess: true, modules: bullMQModules(), store: bullMQStore(),
			command: fixedCommand("node app_bullmq.js work 100"),
		},
		{
			Target: report.Target{Name: "magne-node-default", Label: "magne-actors, Node.js", About: "The Node.js SDK on a quorum queue, with default settings and a worker for each core."},
			works:  works, estimatedRate: 20_000, modules: []string{"node"}, store: quorumStore(),
			command: func(t *trial) string {
				return fmt.Sprintf(app+"WORKERS=%d magne-actors run -c default.yaml", t.processes())
			},
		},
	}
}

// maxTasks is the maximum concurrency of one of our worker processes. gevent gets the same limit.
const maxTasks = 10_000

func celeryStore() store {
	return store{server: serverRabbit, queue: amqp.CeleryQueue, codec: codec.Celery{}, timedClient: "python3 app_celery.py"}
}

// pythonTargets returns the targets for our Python SDK and for Celery.
func pythonTargets() []*target {
	celery := celeryStore()
	return []*target{
		{
			Target:        report.Target{Name: "magne-python", Label: "magne-actors, Python, no records", About: "The Python SDK on a quorum queue: defaults for short tasks, `async def` for those that sleep."},
			estimatedRate: 20_000, most: maxTasks, modules: []string{"python"}, store: quorumStore(), manySleepers: true, command: magnePython,
		},
		{
			Target:        report.Target{Name: "magne-celery", Label: "magne-actors, Celery app", About: "The same application and queue as in the Celery rows."},
			estimatedRate: 12_000, slots: 1, modules: []string{"celery"}, store: celery,
			command: func(t *trial) string { return magneCelery(t, "-c") },
		},
		{
			Target: report.Target{
				Name: "celery-prefork", Label: "Celery prefork", Against: "magne-celery",
				About: "A durable classic queue, no results, no gossip or heartbeat events. Following Celery's optimization guide, short jobs use a large prefetch, and long ones a prefetch of one and `acks_late`.",
			},
			estimatedRate: 2000, slots: 1, modules: []string{"celery"}, store: celery,
			command: func(t *trial) string { return celeryWorker(t, fmt.Sprint("-c ", t.processes()), 128) },
		},
		{
			Target: report.Target{Name: "celery-solo", Label: "Celery solo", Against: "magne-celery", About: "As prefork, with a worker for each core that runs the tasks in its main process."},
			works:  []string{report.Empty, report.Large, report.Latency}, estimatedRate: 4000, slots: 1, modules: []string{"celery"}, store: celery, single: true,
			command: func(t *trial) string { return celeryWorker(t, "-P solo -c 1", 128) },
		},
		{
			Target: report.Target{Name: "magne-celery-gevent", Label: "magne-actors, Celery app, gevent", About: "The same application, processes and greenlets as in the row for Celery gevent."},
			works:  []string{report.Empty, report.Large, report.Sleep}, estimatedRate: 8000, most: maxTasks, modules: []string{"celery", "gevent"}, store: celery,
			command: func(t *trial) string {
				return magneCelery(t, fmt.Sprintf("-P gevent -c %d --processes", t.concurrency(100)))
			},
		},
		{
			Target:        report.Target{Name: "celery-gevent", Label: "Celery gevent", Against: "magne-celery-gevent", About: "As prefork, with a worker for each core and one result backend for all greenlets. Short jobs use an unlimited prefetch, because this pool waits 2 s before it acks when it reaches the limit."},
			estimatedRate: 3000, most: maxTasks, modules: []string{"celery", "gevent"}, store: celery, single: true,
			command: func(t *trial) string { return celeryWorker(t, fmt.Sprint("-P gevent -c ", t.concurrency(100)), 0) },
		},
	}
}

func dramatiqStore() store {
	return store{server: serverRabbit, queue: amqp.DramatiqQueue, codec: codec.Dramatiq{}, timedClient: "python3 app_dramatiq.py"}
}

func dramatiqTargets() []*target {
	dramatiq := dramatiqStore()
	return []*target{
		{
			Target:        report.Target{Name: "magne-dramatiq", Label: "magne-actors, Dramatiq app", About: "The same application and queue as in the Dramatiq rows."},
			estimatedRate: 18_000, slots: 8, modules: []string{"dramatiq", "pika"}, store: dramatiq,
			command: func(t *trial) string {
				return fmt.Sprintf("magne-actors dramatiq app_dramatiq -p %d -t 8", t.processes())
			},
		},
		{
			Target: report.Target{
				Name: "dramatiq-threads", Label: "Dramatiq threads", Against: "magne-dramatiq",
				About: "A durable classic queue, its default middleware and threads. The prefetch is chosen as for Celery.",
			},
			estimatedRate: 9000, slots: 8, modules: []string{"dramatiq", "pika"}, store: dramatiq,
			command: func(t *trial) string { return dramatiqWorker(t, "dramatiq") },
		},
		{
			Target: report.Target{Name: "magne-dramatiq-gevent", Label: "magne-actors, Dramatiq app, gevent", About: "The same application, processes and greenlets as in the row for Dramatiq gevent."},
			works:  []string{report.Empty, report.Large, report.Sleep}, estimatedRate: 8000, most: maxTasks, modules: []string{"dramatiq", "pika", "gevent"}, store: dramatiq,
			command: func(t *trial) string {
				return fmt.Sprintf("magne-actors dramatiq-gevent app_dramatiq -p %d -t %d", t.processes(), t.concurrency(8))
			},
		},
		{
			Target:        report.Target{Name: "dramatiq-gevent", Label: "Dramatiq gevent", Against: "magne-dramatiq-gevent", About: "As with threads, patched by gevent as `dramatiq-gevent` does it."},
			estimatedRate: 4000, most: maxTasks, modules: []string{"dramatiq", "pika", "gevent"}, store: dramatiq,
			command: func(t *trial) string { return dramatiqWorker(t, "gevent.monkey --module dramatiq") },
		},
	}
}

func goCommand(program string) func(*trial) string {
	return func(t *trial) string { return fmt.Sprint(program, " ", t.concurrency(t.target.shortSlots)) }
}

func magnePython(t *trial) string {
	const app = "PROGRAM=python3 APP=app_magne.py "
	if !t.work.sleeps() {
		return fmt.Sprintf(app+"WORKERS=%d magne-actors run -c default.yaml", t.processes())
	}
	each := max(2, t.concurrency(0))
	return fmt.Sprintf(app+"WORKERS=%d CONCURRENCY=%d magne-actors run -c concurrent.yaml", t.processes(), each)
}

// magneCelery returns the command line for a Celery application. flags ends with the flag that takes the
// number of processes.
func magneCelery(t *trial, flags string) string {
	line := fmt.Sprintf("magne-actors celery -A app_celery %s %d", flags, t.processes())
	if t.work.sleeps() {
		return "ACKS_LATE=1 " + line + " --prefetch-multiplier 1"
	}
	return line
}

func celeryWorker(t *trial, pool string, prefetch int) string {
	late := ""
	if t.work.sleeps() {
		late = "ACKS_LATE=1 "
		prefetch = 1
	}
	return fmt.Sprintf("%spython3 -m celery -A app_celery worker %s --prefetch-multiplier %d --without-gossip --without-mingle --without-heartbeat", late, pool, prefetch)
}

func dramatiqWorker(t *trial, module string) string {
	threads := t.concurrency(8)
	settings := "dramatiq_queue_prefetch=128"
	if t.work.sleeps() { // by default, each of the thousands of idle greenlets wakes once a second
		settings = fmt.Sprint("dramatiq_worker_timeout=30000 dramatiq_queue_prefetch=", threads)
	}
	return fmt.Sprintf("%s python3 -m %s app_dramatiq -p %d -t %d", settings, module, t.processes(), threads)
}

// processes returns the number of worker processes for the trial.
func (t *trial) processes() int {
	c := t.target
	usual := 1
	if c.modules != nil && !c.oneProcess {
		usual = runtime.NumCPU()
	}
	switch {
	case t.work.waitsForIO():
		return t.setup().processes
	case !t.work.sleeps():
		return usual
	case c.slots > 0:
		return 8 // as in the results published by magne, the Python project
	case c.most > 0:
		return max(usual, (t.n+c.most-1)/c.most)
	}
	return usual
}

// concurrency returns how many tasks each process runs concurrently. short is the value to use for
// tasks that do not sleep.
func (t *trial) concurrency(short int) int {
	switch {
	case t.work.waitsForIO():
		return t.setup().slots
	case t.target.slots > 0:
		return t.target.slots
	case t.work.sleeps():
		return (t.n + t.processes() - 1) / t.processes()
	}
	// Limit the messages held to 10 MB. Otherwise a target could receive all large messages of a run
	// before the measurement starts.
	return min(short, 10_000_000/t.work.bytes)
}
