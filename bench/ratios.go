package main

import "github.com/magne-actors/magne-actors/bench/internal/report"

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
		rate(report.Live, "magne-postgres", "river"),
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
	for _, m := range []report.Metric{report.P50(), report.P99()} {
		latency := func(work, ours string, others ...string) {
			all = append(all, report.Ratio{Work: work, Metric: m, Ours: ours, Others: others})
		}
		latency(report.Latency, "magne-go", "asynq")
		latency(report.Latency, "magne-postgres", "river")
		latency(report.Latency, "magne-python-sqlite", "huey")
		latency(report.Latency, "magne-node", "bullmq")
		latency(report.Latency, "magne-celery", celery...)
		latency(report.Latency, "magne-dramatiq", dramatiq...)
		latency(report.StepLatency, "magne-steps", "dbos")
	}
	features := featureTargets()
	for _, c := range features[1:] {
		all = append(all, rate(report.Features, c.Name, features[0].Name))
	}
	return append(requestRatios(), all...)
}

// requestRatios returns the ratios for an application that sends one job at a time.
func requestRatios() []report.Ratio {
	python := "magne-python-run"
	node := "magne-node-run"
	return []report.Ratio{
		{Work: report.OneSend, Metric: report.Mean(), Ours: python, Others: []string{"huey"}},
		{Work: report.OneSend, Metric: report.Mean(), Ours: node, Others: []string{"bullmq-fsync"}},
		{Work: report.Wait, Metric: report.Mean(), Ours: python, Others: []string{python}, OthersWork: report.Call},
		{Work: report.Wait, Metric: report.Mean(), Ours: node, Others: []string{node}, OthersWork: report.Call},
		{Work: report.Wait, Metric: report.Mean(), Ours: node, Others: []string{"bullmq-fsync"}},
		{Work: report.Disk, Metric: report.Written(), Ours: python, Others: []string{"huey"}},
		{Work: report.Disk, Metric: report.Written(), Ours: python, Others: []string{"bullmq-fsync"}},
	}
}

// mainSystems returns the targets that have the same concurrency and durability as their peers.
func mainSystems() []string {
	return []string{
		"magne-python-run", "huey", "magne-node-run", "bullmq-fsync", "magne-go-100", "asynq-fsync", "magne-postgres", "river",
		"magne-celery", "celery-prefork", "celery-solo", "magne-dramatiq", "dramatiq-threads",
	}
}

// headline returns the names of the targets in the README's table.
func headline() []string {
	return []string{
		"magne-go", "asynq", "magne-postgres", "river", "magne-node", "bullmq", "magne-python", "magne-python-sqlite", "huey",
		"magne-celery", "celery-prefork", "celery-solo", "celery-gevent", "magne-dramatiq", "dramatiq-threads",
	}
}
