package main

import (
	"fmt"

	"github.com/magne-actors/magne-actors/bench/internal/report"
	"github.com/magne-actors/magne-actors/broker/amqp"
)

// firstTaskTargets returns the set-ups of the README's first task, in which the broker and SQLite are
// inside `magne-actors run`. Their peers also keep results, and sync each job to disk.
func firstTaskTargets() []*target {
	works := func(more ...string) []string {
		return append(more, report.Live, report.Latency, report.OneSend, report.Disk, report.Idle)
	}
	redis := bullMQStore()
	redis.server = serverRedisFsync
	embedded := quorumStore()
	embedded.ids = true
	embedded.server = serverEmbedded
	return []*target{
		{ // jobs can be queued in advance only on a separate broker
			Target: report.Target{
				Name: "magne-python-sqlite", Label: "magne-actors, Python, SQLite, separate broker",
				About: "The set-up of the README, with default settings and a worker for each core. The broker is a separate process here.",
			},
			works: []string{report.Empty, report.Latency}, estimatedRate: 3000, modules: []string{"python"}, uses: usesSQLite, store: embedded,
			command: func(t *trial) string {
				return fmt.Sprintf("PROGRAM=python3 APP=app_magne.py WORKERS=%d magne-actors run -c records.yaml", t.processes())
			},
		},
		{
			Target: report.Target{Name: "magne-python-run", Label: "magne-actors, Python, SQLite", About: "The set-up of the README, with default settings and a worker for each core."},
			works:  works(report.Wait, report.Call), estimatedRate: 3000, slots: 1, modules: []string{"python", "pika"},
			store:   store{server: serverInProcess, client: "python3 tasks.py"},
			command: func(t *trial) string { return fmt.Sprint("magne-actors run tasks:worker --workers ", t.processes()) },
		},
		{
			Target: report.Target{
				Name: "huey", Label: "Huey, SQLite with fsync", Against: "magne-python-run",
				About: "`fsync=True` and `store_none=True`, so that jobs and results are on disk as with magne-actors. For throughput and latency, an empty queue is polled every millisecond instead of every 0.1 to 10 s.",
			},
			works: works(report.Empty), estimatedRate: 2000, slots: 1, modules: []string{"huey", hueySQLite}, uses: usesSQLite,
			store: hueyStore(), command: hueyWorker,
		},
		{
			Target: report.Target{Name: "magne-node-run", Label: "magne-actors, Node.js, SQLite", About: "The set-up of the README, with one worker process and a concurrency of 100."},
			works:  works(report.Wait, report.Call), estimatedRate: 12_000, slots: 100, oneProcess: true, modules: []string{"node", "amqplib"},
			store:   store{server: serverInProcess, client: "node worker.js", bulk: true},
			command: fixedCommand("CONCURRENCY=100 magne-actors run worker.js --workers 1"),
		},
		{
			Target: report.Target{
				Name: "bullmq-fsync", Label: "BullMQ, Redis with fsync", RedisDefault: "bullmq", Against: "magne-node-run",
				About: "One process with a concurrency of 100. Completed jobs are kept. Redis has `appendonly yes` and `appendfsync always`.",
			},
			works: works(report.Wait), estimatedRate: 12_000, slots: 100, oneProcess: true, modules: bullMQModules(), store: redis,
			command: fixedCommand("KEEP=1 node app_bullmq.js work 100"),
		},
	}
}

func hueyStore() store { return store{server: usesSQLite, client: "huey-python app_huey.py"} }

// hueyWorker polls often only where that helps Huey. Each poll takes the lock that a sender needs.
func hueyWorker(t *trial) string {
	line := fmt.Sprintf("huey-python -m huey.bin.huey_consumer app_huey.huey -k process -w %d -q", t.processes())
	switch t.work.name {
	case report.OneSend, report.Disk, report.Idle:
		return line
	}
	return line + " -d 0.001 -m 0.001"
}

// fsyncTargets returns our Go worker and asynq with the same concurrency and durability.
func fsyncTargets() []*target {
	works := []string{report.Empty, report.Live, report.Latency, report.OneSend}
	return []*target{
		{
			Target: report.Target{Name: "magne-go-100", Label: "magne-actors, Go, RabbitMQ", About: "`magne.Start` on a quorum queue; the number is `Concurrency`."},
			works:  works, estimatedRate: 20_000, shortSlots: 100, command: goCommand("features no-store work"),
			store: store{server: serverRabbit, queue: amqp.QuorumQueue, client: "features no-store"},
		},
		{
			Target: report.Target{
				Name: "asynq-fsync", Label: "asynq, Redis with fsync", RedisDefault: "asynq", Against: "magne-go-100",
				About: "Redis has `appendonly yes` and `appendfsync always`. An empty queue is polled every 10 ms instead of every second. The number is the total `Concurrency` of ten servers in one process.",
			},
			works: works, estimatedRate: 3000, shortSlots: 100, command: goCommand("peers asynq work"),
			store: store{server: serverRedisFsync, client: "peers asynq", module: "github.com/hibiken/asynq"},
		},
	}
}
