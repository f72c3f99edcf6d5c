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
	celery, dramatiq := []string{"celery-prefork", "celery-solo", "celery-gevent"}, []string{"dramatiq-threads", "dramatiq-gevent"}
	all := []report.Ratio{
		rate(report.Empty, "magne-go", "bare"),
		rate(report.Empty, "magne-node", "bullmq"),
		rate(report.Empty, "magne-node-default", "magne-python"),
		rate(report.Empty, "magne-celery", "celery-prefork"),
		rate(report.Empty, "magne-celery", "celery-solo", "celery-gevent"),
		rate(report.Empty, "magne-dramatiq", dramatiq...),
		rate(report.Large, "magne-celery", celery...),
		rate(report.Large, "magne-celery-gevent", celery...),
		rate(report.Large, "magne-dramatiq", dramatiq...),
		rate(report.Large, "magne-dramatiq-gevent", dramatiq...),
		rate(report.Send, "node-send-many", "bullmq-add-bulk"),
		rate(report.Send, "python-send-many", "python-send"),
		rate(report.Send, "python-send", "pika"),
		rate(report.Send, "node-send", "amqplib"),
		rate(report.Send, "go-send", "amqp091"),
		sleep(report.Memory(), "magne-go", "bare"),
		sleep(report.Seconds(), "magne-python", "bare"),
		sleep(report.Memory(), "magne-python", "bare"),
	}
	features := featureTargets()
	for _, c := range features[1:] {
		all = append(all, rate(report.Features, c.Name, features[0].Name))
	}
	return all
}

// headline returns the names of the targets in the README's table.
func headline() []string {
	return []string{"magne-go", "asynq", "river", "magne-node", "bullmq", "magne-python", "magne-celery", "celery-prefork", "magne-dramatiq", "dramatiq-threads"}
}

// headlineRates returns the names of further targets in the README, whose latency is not measured.
func headlineRates() []string {
	return []string{"celery-gevent", "plain", "plain-live", "store-sqlite", "store-postgres"}
}
