package main

import (
	"cmp"

	"github.com/magne-actors/magne-actors/bench/internal/report"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
)

// featureTargets returns the targets of the Features workload. The first is the baseline of the others.
func featureTargets() []*target {
	priorities := func(name string) broker.Queue { return amqp.PriorityQueue(name, 5) }
	return []*target{
		feature("plain", "plain", "Plain jobs", "Jobs that `Job.Send` has put into a quorum queue, and a Go worker; the number is `Concurrency`. The other features change only what their rows say.",
			target{estimatedRate: 40_000}),
		feature("plain-live", "plain", "Plain jobs, sent while they run", "The queue starts empty, and 1,000 goroutines in another process send the jobs.",
			target{estimatedRate: 15_000, live: true}),
		feature("events", "events", "Events", "Messages that are not jobs, with bodies of the same size, in a pool with `Events`.",
			target{estimatedRate: 40_000}),
		feature("calls", "calls", "Calls", "1,000 goroutines in another process run `Func.Call`. A call is done when the caller has the reply, and counts as two messages.",
			target{Target: report.Target{Messages: 2}, estimatedRate: 8000, live: true}),
		feature("chains", "chains", "Chains", "Chains of three steps. Each step counts as one message. The first steps are in the queue, and the worker publishes the others.",
			target{estimatedRate: 15_000}),
		feature("priorities", "priorities", "Priorities", "Priorities 0 to 5 in turn. This makes the queue a classic queue.",
			target{estimatedRate: 20_000, store: store{queue: priorities}}),
		feature("fair", "fair", "Fair queuing", "`kwarg:tenant`, with 1,000 tenants in turn.",
			target{estimatedRate: 20_000}),
		feature("throttle", "throttle", "Rate limit", "A throttle of 1,000,000 jobs a second, which is never reached.",
			target{estimatedRate: 30_000}),
		feature("tracing", "tracing", "Tracing", "Every job is sampled. The worker exports its spans over OTLP/HTTP to a collector that counts and discards them, and waits instead of dropping any.",
			target{estimatedRate: 20_000, uses: usesCollector}),
	}
}

// feature completes c as a target that runs the program in the folder features with the argument arg.
func feature(name, arg, label, about string, c target) *target {
	c.Name = name
	c.Label = label
	c.About = about
	c.works = []string{report.Features}
	c.shortSlots = 1000
	c.command = goCommand("features " + arg + " work")
	c.Messages = cmp.Or(c.Messages, 1)
	c.store.server = serverRabbit
	c.store.client = "features " + arg
	if c.store.queue == nil {
		c.store.queue = amqp.QuorumQueue
	}
	return &c
}
