package metrics

import (
	"runtime"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Source provides the values that a Collector reads at each scrape. Its functions are called
// concurrently from the scrapes' goroutines and must only read atomics. Any of them may be nil.
type Source struct {
	Version    string // the program's version
	Stats      func() []actors.PoolStats
	Tree       func() *supervisor.Node // returns nil until the tree has started
	Reconnects func() int64
	Store      *jobstore.Store
	Fleet      func() *actors.FleetStatus // returns nil while the instance is not in a fleet
	Work       func() control.Work        // may wait some milliseconds for the broker

	FailingSchedules func() int // of those in Store
}

// Collector is a prometheus.Collector of one System. Make it with New.
type Collector struct {
	src      Source
	fams     *families
	restarts *restarts
}

var _ prometheus.Collector = (*Collector)(nil)

// New returns a Collector. Pass its Observe method to the System, and the Collector itself to Handler
// or to a single registry.
func New(src Source) *Collector {
	f := newFamilies()
	return &Collector{src: src, fams: f, restarts: newRestarts(f)}
}

// Observe counts an event of the supervision tree. It does not block, and may be
// called by several goroutines.
func (c *Collector) Observe(e supervisor.Event) { c.restarts.observe(e) }

// Meet records the existing nodes of a System that was already running before Observe was attached.
func (c *Collector) Meet(root *supervisor.Node) { c.restarts.meet(root) }

// Describe implements prometheus.Collector.
func (c *Collector) Describe(out chan<- *prometheus.Desc) {
	for _, f := range c.fams.list {
		out <- f.desc
	}
}

// Collect implements prometheus.Collector. It never waits for an actor.
func (c *Collector) Collect(out chan<- prometheus.Metric) {
	e := emitter(out)
	e.emit(c.fams.build, 1, c.src.Version, runtime.Version())
	c.restarts.collect(out)
	if c.src.Reconnects != nil {
		e.emit(c.fams.reconnects, float64(c.src.Reconnects()))
	}
	c.collectHealth(e)
	c.collectTree(e)
	c.fams.store.collect(e, c.src.Store, c.src.FailingSchedules)
	if c.src.Fleet != nil {
		c.fams.fleet.collect(e, c.src.Fleet())
	}
	if c.src.Stats == nil {
		return
	}
	for _, s := range c.src.Stats() {
		c.collectPool(e, &s)
	}
}

// emitter is the channel that receives the values of one scrape.
type emitter chan<- prometheus.Metric

// emit panics if the number of labels is wrong, which a test would see.
func (e emitter) emit(f *family, value float64, labels ...string) {
	e <- prometheus.MustNewConstMetric(f.desc, f.kind, value, labels...)
}

func (c *Collector) collectPool(e emitter, s *actors.PoolStats) {
	for _, f := range c.fams.perPool {
		e.emit(f.family, f.value(s), s.Pool)
	}
	for _, v := range []struct {
		verdict string
		n       int64
	}{
		{"acked", s.Acked},
		{"requeued", s.Requeued},
		{"retried", s.Retried},
		{"dead_lettered", s.DeadLettered},
		{"expired", s.Expired},
		{"put_off", s.PutOff},
		{"suspended", s.Suspensions},
	} {
		e.emit(c.fams.settlements, float64(v.n), s.Pool, v.verdict)
	}
	c.fams.tasks.collect(e, s)
	c.fams.throttles.collect(e, s)
	for _, state := range actors.LiveStates() {
		e.emit(c.fams.consumerState, boolValue(s.Liveness.State == state), s.Pool, state)
	}
	count, buckets := cumulate(s.Durations)
	e <- prometheus.MustNewConstHistogram(c.fams.durations.desc, count, s.Durations.Sum, buckets, s.Pool)
	count, buckets = cumulate(s.Waits)
	e <- prometheus.MustNewConstHistogram(c.fams.health.waits.desc, count, s.Waits.Sum, buckets, s.Pool)
}

// cumulate converts per-bucket counts into the cumulative counts that Prometheus expects.
func cumulate(h actors.Histogram) (count uint64, buckets map[float64]uint64) {
	buckets = make(map[float64]uint64, len(h.Bounds))
	for i, n := range h.Counts {
		count += uint64(max(n, 0))
		if i < len(h.Bounds) {
			buckets[h.Bounds[i]] = count
		}
	}
	return count, buckets
}

// kindState is the key by which nodes are counted.
type kindState struct{ kind, state string }

func (c *Collector) collectTree(e emitter) {
	up := 0.0
	broker := 0.0
	nodes := map[kindState]float64{}
	slots := map[kindState]float64{}
	var root *supervisor.Node
	if c.src.Tree != nil {
		root = c.src.Tree()
	}
	walk(root, func(n *supervisor.Node) {
		nodes[kindState{n.Kind, n.State}]++
		switch {
		case n == root:
			up = boolValue(n.State == treenode.Up)
		case n.ID == "broker":
			broker = boolValue(n.State == treenode.Connected)
			c.collectSpool(e, n.Spool)
		case n.Outbox != nil:
			c.fams.outboxes.collect(e, n.Outbox)
		case n.Kind == treenode.Slot:
			pool, _ := splitWorkerID(n.ID)
			slots[kindState{pool, n.State}]++
			c.collectSlot(e, n)
		}
	})
	e.emit(c.fams.up, up)
	e.emit(c.fams.brokerUp, broker)
	for k, n := range nodes {
		e.emit(c.fams.nodes, n, k.kind, k.state)
	}
	for k, n := range slots {
		e.emit(c.fams.slots, n, k.kind, k.state)
	}
}

func (c *Collector) collectSpool(e emitter, s *supervisor.Spool) {
	if s == nil {
		return
	}
	for _, f := range c.fams.spool {
		e.emit(f.family, f.value(s))
	}
}

// walk calls f for each node of a tree, which may be nil.
func walk(n *supervisor.Node, f func(*supervisor.Node)) {
	if n == nil {
		return
	}
	f(n)
	for _, c := range n.Children {
		walk(c, f)
	}
}

// splitWorkerID splits a worker id such as mail/3 into pool and number. Any other id is returned
// whole, with an empty number.
func splitWorkerID(id string) (pool, number string) {
	pool, number, _ = strings.Cut(id, "/")
	return pool, number
}
