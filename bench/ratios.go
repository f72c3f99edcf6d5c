package main

import (
	"slices"

	"github.com/magne-actors/magne-actors/bench/internal/report"
)

// ratios returns the rows of the report's table of ratios.
func ratios() []report.Ratio {
	rate := func(work, ours string, others ...string) report.Ratio {
		return report.Ratio{Work: work, Metric: report.Rate(), Ours: ours, Others: others}
	}
	sleep := func(m report.Metric, ours string, others ...string) report.Ratio {
		return report.Ratio{Work: report.Sleep, Metric: m, Ours: ours, Others: others}
	}
	celery := []string{"celery-prefork", "celery-solo", "celery-gevent"}
	dramatiq := []string{"dramatiq-threads", "dramatiq-gevent"}
	all := []report.Ratio{
		rate(report.Empty, "magne-go", "bare"),
		rate(report.Empty, "magne-postgres", "river"),
		rate(report.Empty, "magne-go", "asynq"),
		rate(report.Empty, "magne-postgres-10", "river-10"),
		rate(report.Empty, "magne-python-sqlite", "huey"),
		rate(report.Steps, "magne-steps", "dbos"),
		rate(report.Empty, "magne-node", "bullmq"),
		rate(report.Empty, "magne-node-default", "magne-python"),
		rate(report.Empty, "magne-celery", "celery-prefork"),
		rate(report.Empty, "magne-celery", "celery-solo", "celery-gevent"),
		rate(report.Empty, "magne-celery-records", "celery-prefork-events"),
		rate(report.Empty, "magne-dramatiq", dramatiq...),
		rate(report.Large, "magne-celery", celery...),
		rate(report.Large, "magne-celery-gevent", celery...),
		rate(report.Large, "magne-dramatiq", dramatiq...),
		rate(report.Large, "magne-dramatiq-gevent", dramatiq...),
		rate(report.Nested, "magne-celery", celery...),
		rate(report.Nested, "magne-dramatiq", dramatiq...),
		rate(report.Send, "node-send-many", "bullmq-add-bulk"),
		rate(report.Send, "python-send-many", "python-send"),
		rate(report.Send, "python-send", "pika"),
		rate(report.Send, "node-send", "amqplib"),
		rate(report.Send, "go-send", "amqp091"),
		sleep(report.Memory(), "magne-go", "bare"),
		sleep(report.Seconds(), "magne-python", "bare"),
		sleep(report.Memory(), "magne-python", "bare"),
	}
	all = append(all, report.Ratio{Work: report.StepLatency, Metric: report.P50(), Ours: "magne-steps", Others: []string{"dbos"}})
	features := featureTargets()
	for _, c := range features[1:] {
		r := rate(report.Features, c.Name, features[0].Name)
		r.Summary = c.Name == "tracing" || c.Name == "events"
		all = append(all, r)
	}
	return slices.Concat(summaryRatios(), requestRatios(), mainRatios(report.Latency, report.P50()), all, optionRatios())
}

// summaryRatios returns the ratios that docs/benchmarks.md shows first.
func summaryRatios() (all []report.Ratio) {
	add := func(work string, m report.Metric, ours string, others ...string) {
		all = append(all, report.Ratio{Work: work, Metric: m, Ours: ours, Others: others})
	}
	add(report.IO, report.Rate(), "io-python", "io-huey")
	add(report.IO, report.Rate(), "io-python", "io-huey-fsync")
	add(report.IO, report.Rate(), "io-python", "io-dramatiq")
	add(report.IO, report.Rate(), "io-python", "io-celery", "io-celery-prefork")
	add(report.IO, report.Rate(), "io-node", "io-bullmq")
	add(report.IO, report.Rate(), "io-go-postgres", "io-river")
	add(report.Distant, report.Rate(), "distant-python", "io-dramatiq")
	add(report.Distant, report.Rate(), "distant-python-no-records", "io-dramatiq")
	add(report.Distant, report.Rate(), "distant-node", "io-bullmq")
	add(report.Distant, report.Rate(), "distant-go", "io-river")
	add(report.Distant, report.Rate(), "io-go-postgres", "io-river")
	add(report.BusyCore, report.Rate(), "io-python", "io-dramatiq")
	add(report.BusyCore, report.Rate(), "io-node", "io-bullmq")
	add(report.Sleep, report.Seconds(), "magne-python", "celery-gevent")
	add(report.Sleep, report.Seconds(), "magne-python", "dramatiq-gevent")
	add(report.Sleep, report.Seconds(), "magne-go", "river")
	all = append(all, mainRatios(report.Live, report.Rate())...)
	for _, work := range []string{report.Live, report.LiveSingle} {
		add(work, report.Rate(), "magne-go-sqlite", "river")
		add(work, report.Rate(), "magne-go-postgres", "river")
	}
	add(report.LiveSingle, report.Rate(), "magne-postgres", "river")
	add(report.IO, report.TotalCPU(), "io-python", "io-dramatiq")
	add(report.IO, report.TotalCPU(), "io-node", "io-bullmq")
	add(report.IO, report.TotalCPU(), "io-go-postgres", "io-river")
	add(report.IODefault, report.Memory(), "io-python", "io-huey")
	add(report.Latency, report.Memory(), "magne-python-run", "huey")
	add(report.OneSend, report.TotalCPU(), "magne-python-run", "huey")
	add(report.BatchOptions, report.CPU(), "idle-limit", "no-option")
	for i := range all {
		all[i].Summary = true
	}
	return all
}

// mainRatios returns a ratio for each peer among the mainSystems.
func mainRatios(work string, m report.Metric) (all []report.Ratio) {
	for _, c := range targets() {
		if c.Against != "" && slices.Contains(mainSystems(), c.Name) {
			all = append(all, report.Ratio{Work: work, Metric: m, Ours: c.Against, Others: []string{c.Name}})
		}
	}
	return all
}

// requestRatios returns the ratios for an application that sends one job at a time.
func requestRatios() []report.Ratio {
	python := "magne-python-run"
	node := "magne-node-run"
	return []report.Ratio{
		{Work: report.OneSend, Metric: report.Mean(), Ours: python, Others: []string{"huey"}},
		{Work: report.OneSend, Metric: report.Mean(), Ours: node, Others: []string{"bullmq-fsync"}},
		{Work: report.OneSend, Metric: report.Mean(), Ours: "magne-go-100", Others: []string{"asynq-fsync"}},
		{Work: report.OneSend, Metric: report.Mean(), Ours: "magne-postgres", Others: []string{"river"}},
		{Work: report.Wait, Metric: report.Mean(), Ours: python, Others: []string{python}, OthersWork: report.Call},
		{Work: report.Wait, Metric: report.Mean(), Ours: node, Others: []string{node}, OthersWork: report.Call},
		{Work: report.Wait, Metric: report.Mean(), Ours: node, Others: []string{"bullmq-fsync"}},
		{Work: report.Disk, Metric: report.Written(), Ours: python, Others: []string{"huey"}},
		{Work: report.Disk, Metric: report.Written(), Ours: python, Others: []string{"bullmq-fsync"}},
	}
}

// readmeSystems returns the set-ups in the README's table, and their peers.
func readmeSystems() []string {
	return []string{"io-python", "io-huey", "io-dramatiq", "io-celery", "io-node", "io-bullmq", "io-go", "io-go-postgres", "io-river"}
}

// mainSystems returns the targets that are compared on empty jobs. Each has the same concurrency and
// durability as its peers.
func mainSystems() []string {
	return []string{
		"magne-python-run", "huey", "magne-node-run", "bullmq-fsync", "magne-go-100", "asynq-fsync", "magne-postgres", "river",
		"magne-celery", "celery-prefork", "celery-solo", "magne-dramatiq", "dramatiq-threads",
	}
}
