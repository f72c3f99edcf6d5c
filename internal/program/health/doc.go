// Package health decides whether an instance is doing its work. It produces the response to GET
// /readyz, and the description of each pool in `status`, `why` and the web UI.
//
//	judge, prober := new(health.Judge), health.NewProber(health.ProberOptions{Dial: dial, Queues: queues})
//	services = append(services, actors.Service{ID: "prober", Run: prober.Run})
//	report := judge.Judge(health.Input{Now: now, Tree: s.Tree(), Pools: s.Stats(), Answer: prober.Ask(ctx)})
//
// A common failure of task queues is a worker that stays alive but consumes nothing after a broker
// problem. A probe that asks only the worker cannot detect that. So the [Prober] also asks the broker
// how many messages are waiting and how many consumers each queue has.
//
// # Guarantees
//
// A report depends only on its input and on earlier inputs: the Judge reads no clock and does no I/O.
// An instance is not ready if:
//
//   - its supervision tree is not up, or it has no broker connection;
//   - a pool is parked, failed or draining;
//   - a pool has no consumer while messages wait, or the broker does not know its consumer;
//   - a pool with free capacity receives nothing for 2 s and three probes while messages wait;
//   - tasks wait in a pool, and none finishes for ten times the usual duration.
//
// A pool is ready if it is consuming, idle, at its high watermark, or paused by an operator. If the
// broker cannot be probed, the report says so and uses the remaining information.
//
// Judge never blocks. Ask blocks for at most 2 s. It returns immediately while the last answer is
// fresh (5 s), and during the backoff after a failed probe (up to a minute). Callers never wait for
// each other: only Run talks to the broker, on its own connection, which it closes after a minute
// without use.
//
// [Stuck] finds actors that hang, for use by a watchdog.
//
// To test code that uses this package, give a Prober a Dial that fails.
package health
