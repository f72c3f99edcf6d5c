package main

import (
	"slices"

	"github.com/magne-actors/magne-actors/bench/internal/report"
)

// recordTargets returns the workers that keep a record of each job.
func recordTargets() []*target {
	return slices.Concat(embeddedGoTargets(), largePools(), smallPools())
}

func embeddedGoStore() store { return store{server: serverInProcess, inWorker: true, bulk: true} }

// embeddedGoTargets returns the program of the Go guide, with the concurrency of River's benchmark.
func embeddedGoTargets() []*target {
	works := []string{report.Live, report.LiveSingle}
	command := goCommand("embedded -concurrency")
	return []*target{
		{
			Target: report.Target{Name: "magne-go-sqlite", Label: "magne-actors, Go, SQLite", About: "The program of the Go guide. It contains the broker and sends the jobs, so its CPU time and memory include both."},
			works:  works, estimatedRate: 16_000, store: embeddedGoStore(), shortSlots: 2000, command: command,
		},
		{
			Target: report.Target{Name: "magne-go-postgres", Label: "magne-actors, Go, PostgreSQL", About: "The same program, with the job store in a new database on River's server."},
			works:  works, estimatedRate: 25_000, uses: serverPostgres, store: embeddedGoStore(), shortSlots: 2000, command: command,
		},
	}
}

func recordedGoStore() store {
	s := recordedStore()
	s.client = "features store"
	s.bulk = true
	return s
}

func largePools() []*target {
	ours := recordedGoStore()
	return []*target{
		{
			Target:        report.Target{Name: "magne-sqlite", Label: "magne-actors, Go, records in SQLite", About: "`magne.Start` on a quorum queue, with the job store in a new file. Each job has a random UUID."},
			works:         []string{report.Empty},
			estimatedRate: 20_000, uses: usesSQLite, store: ours, shortSlots: 2000, command: goCommand("features store work"),
		},
		{
			Target:        report.Target{Name: "magne-postgres", Label: "magne-actors, Go, RabbitMQ and PostgreSQL", About: "`magne.Start` on a quorum queue, with the job store in a new database on River's server; the number is `Concurrency`."},
			works:         []string{report.Empty, report.Live, report.LiveSingle, report.Latency, report.OneSend},
			estimatedRate: 25_000, uses: serverPostgres, store: ours, shortSlots: 2000, command: goCommand("features store work"),
		},
		{
			Target: report.Target{
				Name: "river", Label: "River, PostgreSQL", Against: "magne-postgres",
				About: "As in its own benchmark: `FetchCooldown` 2 ms, `FetchPollInterval` 20 ms; the number is `MaxWorkers`. PostgreSQL has 1 GB of buffers.",
			},
			works:         []string{report.Empty, report.Large, report.Sleep, report.Live, report.LiveSingle, report.Latency, report.OneSend},
			estimatedRate: 25_000, most: 10_000, store: riverStore(), single: true, shortSlots: 2000, command: goCommand("peers river work"),
		},
	}
}

// smallPools returns the targets with an ordinary concurrency, whose batches are small.
func smallPools() []*target {
	ours := recordedStore()
	return []*target{
		{
			Target: report.Target{
				Name: "magne-postgres-10", Label: "magne-actors, Go, RabbitMQ and PostgreSQL, concurrency 10",
				About: "`magne.Start` on a quorum queue, with the job store on River's server.",
			},
			works:         []string{report.Empty},
			estimatedRate: 6000, uses: serverPostgres, store: ours, shortSlots: 10, command: goCommand("features store work"),
		},
		{
			Target:        report.Target{Name: "river-10", Label: "River, concurrency 10", Against: "magne-postgres-10", About: "The same settings as River's other row, with 10 workers."},
			works:         []string{report.Empty},
			estimatedRate: 3000, store: riverStore(), single: true, shortSlots: 10, command: goCommand("peers river work"),
		},
	}
}

func riverStore() store {
	return store{server: serverPostgres, client: "peers river", bulk: true, module: "github.com/riverqueue/river"}
}

const dbosPackage = "@dbos-inc/dbos-sdk"

// stepTargets returns the targets whose jobs have five durable steps.
func stepTargets() []*target {
	works := []string{report.Steps, report.StepLatency}
	ours := recordedStore()
	return []*target{
		{
			Target: report.Target{Name: "magne-steps", Label: "magne-actors, Node.js, five steps", About: "The Node.js SDK in one process with a concurrency of 100, a quorum queue, and the job store in PostgreSQL."},
			works:  works, estimatedRate: 1500, oneProcess: true, modules: []string{"node"}, uses: serverPostgres, store: ours,
			command: fixedCommand("PROGRAM=node APP=app_steps.js CONCURRENCY=100 magne-actors run -c steps.yaml"),
		},
		{
			Target: report.Target{
				Name: "dbos", Label: "DBOS, five steps", Against: "magne-steps",
				About: "Queued workflows in one process, on the same PostgreSQL. The numbers are `workerConcurrency` and the polling interval in ms, which is 10 for latency and 1,000 by default. The pool has 20 connections instead of 10.",
			},
			works: works, estimatedRate: 300, oneProcess: true, modules: []string{"node", dbosPackage}, uses: serverPostgres,
			store: store{server: serverPostgres, client: "node app_dbos.js"}, command: dbosWorker,
		},
	}
}

// dbosWorker polls less often with a backlog, because each poll takes CPU time from the jobs.
func dbosWorker(t *trial) string {
	if t.work.warmsUp() {
		return "node app_dbos.js work 100 10"
	}
	return "node app_dbos.js work 100 50"
}
