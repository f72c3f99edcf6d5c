package main

import (
	"runtime"
	"slices"

	"github.com/magne-actors/magne-actors/bench/internal/report"
)

// setup is a command line, with the number of its worker processes and of concurrent jobs in each.
type setup struct {
	line             string
	processes, slots int
}

// ioTargets returns the targets of the workloads IO, IODefault, Distant and BusyCore.
func ioTargets() (all []*target) {
	for _, c := range slices.Concat(ioPythonTargets(), ioNodeTargets(), ioGoTargets()) {
		if c.works == nil {
			c.works = []string{report.IO}
			if slices.Contains(distantSystems(), c.Name) {
				c.works = append(c.works, report.Distant)
			}
		}
		if slices.Contains(busyCoreSystems(), c.Name) {
			c.works = append(c.works, report.BusyCore)
		}
		if c.defaults.line != "" {
			c.works = append(c.works, report.IODefault)
		}
		c.command = func(t *trial) string { return t.setup().line }
		all = append(all, c)
	}
	return all
}

// setup returns how the target runs in the workload IO, IODefault, Distant or BusyCore.
func (t *trial) setup() setup {
	if t.work.name == report.IODefault {
		return t.target.defaults
	}
	return t.target.tuned
}

// distantSystems returns the targets of the workload Distant.
func distantSystems() []string {
	return []string{"distant-python", "distant-python-no-records", "io-dramatiq", "distant-node", "io-bullmq", "distant-go", "io-go-postgres", "io-river"}
}

// busyCoreSystems returns the targets of the workload BusyCore.
func busyCoreSystems() []string { return []string{"io-python", "io-dramatiq", "io-node", "io-bullmq"} }

// recordedStore returns a quorum queue whose jobs have ids, which their records need.
func recordedStore() store {
	s := quorumStore()
	s.ids = true
	return s
}

// defaultWorkers is the number of processes that `magne-actors run PROGRAM` starts.
func defaultWorkers() int { return min(max(runtime.NumCPU(), 2), 8) }

func ioPythonTargets() []*target {
	const (
		ours     = "io-python"
		onRabbit = "PROGRAM=python3 APP=app_magne.py WORKERS=2 CONCURRENCY=8 magne-actors run -c "
		huey     = "huey-python -m huey.bin.huey_consumer app_huey.huey"
		dramatiq = "python3 -m dramatiq app_dramatiq"
		celery   = "python3 -m celery -A app_celery worker"
		quiet    = " --without-gossip --without-mingle --without-heartbeat"
	)
	cores := runtime.NumCPU()
	return []*target{
		{
			Target:  report.Target{Name: ours, Label: "magne-actors, Python, SQLite", About: "The set-up of the README. Concurrent jobs run in threads."},
			modules: []string{"python", "pika"}, store: store{server: serverInProcess, client: "python3 tasks.py"},
			defaults: setup{"magne-actors run tasks:worker", defaultWorkers(), 1},
			tuned:    setup{"CONCURRENCY=8 magne-actors run tasks:worker --workers 2", 2, 8},
		},
		{
			Target: report.Target{Name: "distant-python-no-records", Label: "magne-actors, Python, RabbitMQ, no records", About: "A quorum queue and threads."},
			works:  []string{report.Distant}, modules: []string{"python"}, store: quorumStore(),
			tuned: setup{onRabbit + "default.yaml", 2, 8},
		},
		{
			Target: report.Target{Name: "distant-python", Label: "magne-actors, Python, RabbitMQ and PostgreSQL", About: "The same with a record of each job."},
			works:  []string{report.Distant}, modules: []string{"python"}, uses: serverPostgres, store: recordedStore(),
			tuned: setup{onRabbit + "records.yaml", 2, 8},
		},
		{
			Target:  report.Target{Name: "io-huey", Label: "Huey, SQLite without fsync", Against: ours, About: "Its default storage settings: no fsync, and no record of a job that returns nothing."},
			modules: []string{"huey", hueySQLite}, uses: usesSQLite, store: hueyStore(),
			defaults: setup{"DEFAULT_STORAGE=1 " + huey, 1, 1},
			tuned:    setup{"DEFAULT_STORAGE=1 " + huey + " -w 16 -q", 1, 16},
		},
		{
			Target:  report.Target{Name: "io-huey-fsync", Label: "Huey, SQLite with fsync", Against: ours, About: "`fsync=True` and `store_none=True`, so that results are on disk as with magne-actors."},
			modules: []string{"huey", hueySQLite}, uses: usesSQLite, store: hueyStore(),
			tuned: setup{huey + " -w 16 -q", 1, 16},
		},
		{
			Target:  report.Target{Name: "io-dramatiq", Label: "Dramatiq, RabbitMQ", Against: ours, About: "A durable classic queue, threads, and no results."},
			modules: []string{"dramatiq", "pika"}, store: dramatiqStore(),
			defaults: setup{dramatiq, cores, 8},
			tuned:    setup{"dramatiq_queue_prefetch=64 " + dramatiq + " -p 2 -t 8", 2, 8},
		},
		{
			Target:  report.Target{Name: "io-celery", Label: "Celery, RabbitMQ", Against: ours, About: "A durable classic queue, and no results. The default pool is prefork. For equal concurrency it has threads, which need less memory. Their prefetch covers all jobs of a run, because this pool waits 2 s whenever it reaches the limit."},
			modules: []string{"celery"}, store: celeryStore(),
			defaults: setup{celery, cores, 1},
			tuned:    setup{celery + " -P threads -c 16 --prefetch-multiplier 128" + quiet, 1, 16},
		},
		{
			Target:  report.Target{Name: "io-celery-prefork", Label: "Celery prefork, RabbitMQ", Against: ours, About: "As above, with a process for each concurrent job."},
			modules: []string{"celery"}, store: celeryStore(),
			tuned: setup{celery + " -c 16" + quiet, 16, 1},
		},
	}
}

func ioNodeTargets() []*target {
	return []*target{
		{
			Target:  report.Target{Name: "io-node", Label: "magne-actors, Node.js, SQLite", About: "The set-up of the README."},
			modules: []string{"node", "amqplib"}, store: store{server: serverInProcess, client: "node worker.js"},
			defaults: setup{"magne-actors run worker.js", defaultWorkers(), 1},
			tuned:    setup{"CONCURRENCY=100 magne-actors run worker.js --workers 1", 1, 100},
		},
		{
			Target: report.Target{Name: "distant-node", Label: "magne-actors, Node.js, RabbitMQ and PostgreSQL", About: "A quorum queue, and a record of each job."},
			works:  []string{report.Distant}, modules: []string{"node"}, uses: serverPostgres, store: recordedStore(),
			tuned: setup{"PROGRAM=node APP=worker.js WORKERS=1 CONCURRENCY=100 magne-actors run -c records.yaml", 1, 100},
		},
		{
			Target:  report.Target{Name: "io-bullmq", Label: "BullMQ, Redis without fsync", Against: "io-node", About: "Completed jobs are kept, and Redis has no append-only file. Both are the defaults."},
			modules: bullMQModules(), store: bullMQStore(),
			defaults: setup{"KEEP=1 node app_bullmq.js work", 1, 1},
			tuned:    setup{"KEEP=1 node app_bullmq.js work 100", 1, 100},
		},
	}
}

func ioGoTargets() []*target {
	defaults := setup{"embedded", 1, runtime.GOMAXPROCS(0)}
	tuned := setup{"embedded -concurrency 100", 1, 100}
	return []*target{
		{
			Target: report.Target{Name: "io-go", Label: "magne-actors, Go, SQLite", About: "The program of the Go guide, which contains the broker."},
			store:  embeddedGoStore(), defaults: defaults, tuned: tuned,
		},
		{
			Target: report.Target{Name: "distant-go", Label: "magne-actors, Go, RabbitMQ and PostgreSQL", About: "`magne.Start` on a quorum queue, with a record of each job."},
			works:  []string{report.Distant}, uses: serverPostgres, store: recordedGoStore(),
			tuned: setup{"features store work 100", 1, 100},
		},
		{
			Target: report.Target{Name: "io-go-postgres", Label: "magne-actors, Go, PostgreSQL", About: "The same program, with `MAGNE_STORE_URL`."},
			uses:   serverPostgres, store: embeddedGoStore(), defaults: defaults, tuned: tuned,
		},
		{
			Target:   report.Target{Name: "io-river", Label: "River, PostgreSQL", Against: "io-go-postgres", About: "`MaxWorkers` has no default, so both workloads use the 100 of River's examples. For equal concurrency it has the intervals of its own benchmark."},
			store:    riverStore(),
			defaults: setup{"peers river work 100", 1, 100},
			tuned:    setup{"peers river work 100", 1, 100},
		},
	}
}
