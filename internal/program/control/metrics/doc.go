// Package metrics exports the metrics of a running System to Prometheus.
//
//	c := metrics.New(metrics.Source{Stats: system.Stats, Tree: system.Tree, ...})
//	options.Observe = c.Observe                 // restarts are counted as they happen
//	mux.Handle("GET /metrics", metrics.Handler(c, log))
//
// docs/reference/metrics.md lists the metrics. go generate writes it from Describe. Tests check that file and
// the dashboard in deploy/grafana against the code.
//
// # Guarantees
//
// Blocking: a scrape only reads atomics, so it succeeds even while every worker is blocked. Observe
// takes one lock for a map access and never waits for a scrape's client.
//
// Cardinality: label values are pools, slots, node kinds and constants of this package. No label
// contains a task name, a task id or anything else from a message. Removing a pool removes its
// series.
//
// Counters count from the start of the process, or of the pool if that is later.
package metrics
