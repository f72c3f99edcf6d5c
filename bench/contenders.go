package main

import (
	"cmp"
	"fmt"
	"math"
	"runtime"

	"github.com/magne-actors/magne-actors/bench/internal/report"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// contender is a way to run tasks that compare measures.
type contender struct {
	report.Contender

	pace    int      // empty tasks a second, roughly: it sizes the first run
	slots   int      // tasks at once in a process; 0: as many as the work wants
	most    int      // of those; for more it gets more processes. 0: no limit
	modules []string // of Python, that it needs
	store   store
	// command starts it, with variables in front as in a shell. Several copies are started of one
	// that is a single process.
	command func(t *trial) string
	single  bool
}

// store is where a contender's tasks wait. That of a Go peer has its module in place of a queue
// and a codec.
type store struct {
	server string
	queue  func(name string) broker.Queue
	codec  task.Codec
	module string
}

// contenders are in the order of the report.
func contenders() []*contender { return append(goContenders(), pythonContenders()...) }

func goContenders() []*contender {
	quorum := store{server: serverRabbit, queue: amqp.QuorumQueue, codec: codec.JSON{}}
	return []*contender{
		{
			Contender: report.Contender{Name: "magne-go", Label: "magne-actors, Go", About: "`magne.Start` on a quorum queue; the number is `Concurrency`."},
			pace:      60_000, store: quorum, single: true, command: goCommand("bench worker magne", 1000),
		},
		{
			Contender: report.Contender{
				Name: "bare", Label: "amqp091-go without a task queue", Against: "magne-go",
				About: "A loop that consumes a quorum queue on one channel and decodes the arguments. The number is its prefetch count. It acks short jobs 50 at a time.",
			},
			pace: 60_000, store: quorum, most: math.MaxUint16, single: true, command: goCommand("bench worker bare", 1000),
		},
		{
			Contender: report.Contender{
				Name: "asynq", Label: "asynq", Against: "magne-go",
				About: "Redis persistence is off. An empty queue is polled every 10 ms instead of every second. The number is `Concurrency`.",
			},
			pace: 8000, store: store{server: serverRedis, module: "github.com/hibiken/asynq"}, single: true, command: goCommand("peers asynq work", 100),
		},
		{
			Contender: report.Contender{
				Name: "river", Label: "River", Against: "magne-go",
				About: "As in its own benchmark: `FetchCooldown` 2 ms, `FetchPollInterval` 20 ms; the number is `MaxWorkers`. PostgreSQL has 1 GB of buffers.",
			},
			pace: 15_000, most: 10_000, store: store{server: serverPostgres, module: "github.com/riverqueue/river"}, single: true, command: goCommand("peers river work", 2000),
		},
		{
			Contender: report.Contender{Name: "magne-embedded", Label: "magne-actors, Go, embedded broker", About: "As the first row, with `magne-actors broker` in place of RabbitMQ: over TCP, with fsync before each confirm."},
			pace:      100_000, store: store{server: serverEmbedded, queue: amqp.QuorumQueue, codec: codec.JSON{}}, single: true, command: goCommand("bench worker magne", 1000),
		},
	}
}

func pythonContenders() []*contender {
	const most = 10_000 // the largest concurrency of our SDK; gevent is given the same
	celery := store{server: serverRabbit, queue: amqp.CeleryQueue, codec: codec.Celery{}}
	dramatiq := store{server: serverRabbit, queue: amqp.DramatiqQueue, codec: codec.Dramatiq{}}
	return []*contender{
		{
			Contender: report.Contender{Name: "magne-python", Label: "magne-actors, Python", About: "The Python SDK on a quorum queue: defaults for short tasks, `async def` for those that sleep."},
			pace:      20_000, most: most, modules: []string{"python"}, store: store{server: serverRabbit, queue: amqp.QuorumQueue, codec: codec.JSON{}}, command: magnePython,
		},
		{
			Contender: report.Contender{Name: "magne-celery", Label: "magne-actors, Celery app", About: "The same application and queue as in the Celery rows."},
			pace:      12_000, slots: 1, modules: []string{"celery"}, store: celery, command: magneCelery,
		},
		{
			Contender: report.Contender{
				Name: "celery-prefork", Label: "Celery prefork", Against: "magne-celery",
				About: "A durable classic queue, no results, no gossip or heartbeat events. Following Celery's optimization guide, short jobs use a large prefetch, and long ones a prefetch of one and `acks_late`.",
			},
			pace: 2000, slots: 1, modules: []string{"celery"}, store: celery,
			command: func(t *trial) string { return celeryWorker(t, fmt.Sprint("-c ", t.processes()), 128) },
		},
		{
			Contender: report.Contender{Name: "celery-gevent", Label: "Celery gevent", Against: "magne-celery", About: "As prefork, with a worker for each core and one result backend for all greenlets. Short jobs use an unlimited prefetch, because this pool waits 2 s before it acks when it reaches the limit."},
			pace:      3000, most: most, modules: []string{"celery", "gevent"}, store: celery, single: true,
			command: func(t *trial) string { return celeryWorker(t, fmt.Sprint("-P gevent -c ", t.concurrency(100)), 0) },
		},
		{
			Contender: report.Contender{Name: "magne-dramatiq", Label: "magne-actors, Dramatiq app", About: "The same application and queue as in the Dramatiq rows."},
			pace:      18_000, slots: 8, modules: []string{"dramatiq", "pika"}, store: dramatiq,
			command: func(t *trial) string {
				return fmt.Sprintf("magne-actors dramatiq app_dramatiq -p %d -t 8", t.processes())
			},
		},
		{
			Contender: report.Contender{
				Name: "dramatiq-threads", Label: "Dramatiq threads", Against: "magne-dramatiq",
				About: "A durable classic queue, its default middleware and threads. The prefetch is chosen as for Celery.",
			},
			pace: 9000, slots: 8, modules: []string{"dramatiq", "pika"}, store: dramatiq,
			command: func(t *trial) string { return dramatiqWorker(t, "dramatiq") },
		},
		{
			Contender: report.Contender{Name: "dramatiq-gevent", Label: "Dramatiq gevent", Against: "magne-dramatiq", About: "As with threads, patched by gevent as `dramatiq-gevent` does it."},
			pace:      4000, most: most, modules: []string{"dramatiq", "pika", "gevent"}, store: dramatiq,
			command: func(t *trial) string { return dramatiqWorker(t, "gevent.monkey --module dramatiq") },
		},
	}
}

func goCommand(program string, short int) func(*trial) string {
	return func(t *trial) string { return fmt.Sprint(program, " ", t.concurrency(short)) }
}

func magnePython(t *trial) string {
	if !t.work.sleeps() {
		return fmt.Sprintf("WORKERS=%d magne-actors run -c short.yaml", t.processes())
	}
	each := max(2, t.concurrency(0))
	return fmt.Sprintf("WORKERS=%d CONCURRENCY=%d magne-actors run -c long.yaml", t.processes(), each)
}

func magneCelery(t *trial) string {
	line := fmt.Sprint("magne-actors celery -A app_celery -c ", t.processes())
	if t.work.sleeps() {
		return "ACKS_LATE=1 " + line + " --prefetch-multiplier 1"
	}
	return line
}

func celeryWorker(t *trial, pool string, prefetch int) string {
	late := ""
	if t.work.sleeps() {
		late, prefetch = "ACKS_LATE=1 ", 1
	}
	return fmt.Sprintf("%spython3 -m celery -A app_celery worker %s --prefetch-multiplier %d --without-gossip --without-mingle --without-heartbeat", late, pool, prefetch)
}

func dramatiqWorker(t *trial, module string) string {
	threads, prefetch := t.concurrency(8), 128
	if t.work.sleeps() {
		prefetch = threads
	}
	return fmt.Sprintf("dramatiq_queue_prefetch=%d python3 -m %s app_dramatiq -p %d -t %d", prefetch, module, t.processes(), threads)
}

// processes is how many of them run the tasks.
func (t *trial) processes() int {
	c, usual := t.contender, 1
	if c.modules != nil {
		usual = runtime.NumCPU()
	}
	switch {
	case t.fixed > 0 || !t.work.sleeps():
		return cmp.Or(t.fixed, usual)
	case c.slots > 0:
		return 8 // as in magne's table
	case c.most > 0:
		return max(usual, (t.n+c.most-1)/c.most)
	}
	return usual
}

// concurrency is how many tasks a process runs at once; short is that for short tasks.
func (t *trial) concurrency(short int) int {
	switch {
	case t.contender.slots > 0:
		return t.contender.slots
	case t.work.name == report.Processes:
		return 1000
	case t.work.sleeps():
		return (t.n + t.processes() - 1) / t.processes()
	}
	// Who holds all large messages of a run at once has received them before the clock starts.
	return min(short, 10_000_000/t.work.bytes)
}
