package main

import (
	"fmt"

	"github.com/magne-actors/magne-actors/bench/internal/report"
)

// sendTargets returns the targets of the Send workload. Each is one process that sends jobs, and
// records them as done when the server has accepted them. No worker runs.
func sendTargets() []*target {
	node := []string{"node", "amqplib"}
	python := []string{"python", "pika"}
	const publish = "A persistent, mandatory publish that waits for its confirm."
	all := []*target{
		{
			Target:        report.Target{Name: "node-send-many", Label: "Node.js, sendMany", About: "One call at a time, to a quorum queue; the number is the jobs in a call."},
			estimatedRate: 20_000, modules: node, command: sendMany("node send.js"),
		},
		{
			Target:        report.Target{Name: "bullmq-add-bulk", Label: "BullMQ, addBulk, no persistence", Against: "node-send-many", About: "As `sendMany`. Redis persistence is off."},
			estimatedRate: 20_000, modules: bullMQModules(), store: bullMQStore(), command: sendMany("node app_bullmq.js"),
		},
		{
			Target:        report.Target{Name: "python-send-many", Label: "Python, send_many", About: "As `sendMany`."},
			estimatedRate: 8000, modules: python, command: sendMany("python3 send.py"),
		},
		{
			Target:  report.Target{Name: "python-send", Label: "Python, send", About: "One job at a time, to a quorum queue."},
			modules: python, command: fixedCommand("python3 send.py one"),
		},
		{
			Target:  report.Target{Name: "pika", Label: "pika without a task queue", Against: "python-send", About: publish},
			modules: python, command: fixedCommand("python3 send.py pika"),
		},
		{
			Target:  report.Target{Name: "node-send", Label: "Node.js, send", About: "One job at a time, to a quorum queue."},
			modules: node, command: fixedCommand("node send.js one"),
		},
		{
			Target:  report.Target{Name: "amqplib", Label: "amqplib without a task queue", Against: "node-send", About: publish},
			modules: node, command: fixedCommand("node send.js amqplib"),
		},
		{
			Target:  report.Target{Name: "go-send", Label: "Go, Job.Send", About: "One job at a time, to a quorum queue."},
			command: fixedCommand("bench sender magne"),
		},
		{
			Target:  report.Target{Name: "amqp091", Label: "amqp091-go, publishing", Against: "go-send", About: publish},
			command: fixedCommand("bench sender bare"),
		},
	}
	for _, c := range all {
		c.works = []string{report.Send}
		c.oneProcess = true
		if c.store.server == "" {
			c.store = quorumStore()
		}
	}
	return all
}

func fixedCommand(line string) func(*trial) string { return func(*trial) string { return line } }

// sendMany returns the command that sends batches of 1,000 jobs, or at least ten smaller batches.
func sendMany(program string) func(*trial) string {
	return func(t *trial) string { return fmt.Sprint(program, " many ", min(1000, t.n/10)) }
}
