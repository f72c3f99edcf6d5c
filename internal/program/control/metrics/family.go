package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/supervisor"
)

// namespace is the prefix of all metric names.
const namespace = "magne"

// Metric describes one metric for a document.
type Metric struct {
	Name   string
	Type   string // counter, gauge or histogram
	Labels []string
	Help   string
}

// Describe returns the metrics of this package in the order of docs/reference/metrics.md.
func Describe() []Metric {
	list := newFamilies().list
	out := make([]Metric, len(list))
	for i, f := range list {
		out[i] = f.Metric
	}
	return out
}

// family is a metric together with its Prometheus descriptor and value type.
type family struct {
	Metric
	desc *prometheus.Desc
	kind prometheus.ValueType
}

// families holds all metrics. Those in perPool have one value per pool, read directly from the pool's
// statistics.
type families struct {
	throttles throttleFamilies
	tasks     taskFamilies
	health    healthFamilies
	store     storeFamilies
	outboxes  outboxFamilies

	list    []*family
	perPool []poolFamily
	fleet   fleetFamilies

	build, up, nodes, events, restarts                                *family
	brokerUp, reconnects, consumerState                               *family
	spool                                                             []spoolFamily
	settlements, durations                                            *family
	slots, slotProcesses, slotOverdue, slotMemory, slotCPU, slotTasks *family
}

// spoolFamily is a metric that is emitted only if the instance has a spool.
type spoolFamily struct {
	*family
	value func(*supervisor.Spool) float64
}

type poolFamily struct {
	*family
	value func(*actors.PoolStats) float64
}

func newFamilies() *families {
	f := &families{}
	f.ofProcess()
	f.ofBroker()
	f.ofSpool()
	f.ofPools()
	f.ofTasks()
	f.ofHealth()
	f.ofThrottles()
	f.ofOutboxes()
	f.ofSlots()
	f.addFleet()
	f.ofStore()
	return f
}

func (f *families) ofProcess() {
	f.build = f.gauge("build_info", "Always 1; the versions of magne-actors and Go.", "version", "goversion")
	f.up = f.gauge("up", "1 while the supervision tree is up.")
	f.nodes = f.gauge("nodes", "Nodes of the supervision tree.", "kind", "state")
	f.restarts = f.counter("restarts_total", "Restarts of nodes.",
		"kind", "child", "reason")
	f.events = f.counter("supervision_events_total", "Events of the supervision tree.", "type")
}

func (f *families) ofBroker() {
	f.brokerUp = f.gauge("broker_up", "1 while connected to the broker.")
	f.reconnects = f.counter("broker_reconnects_total", "Connections to the broker that were lost.")
}

func (f *families) ofSpool() {
	type spool = supervisor.Spool
	add := func(added *family, value func(*spool) float64) { f.spool = append(f.spool, spoolFamily{added, value}) }
	add(f.gauge("spool_messages", "Spooled messages that are not confirmed yet."),
		func(s *spool) float64 { return float64(s.Messages) })
	add(f.gauge("spool_bytes", "Size of the spool, summed over all processes that use it."), func(s *spool) float64 { return float64(s.Bytes) })
	add(f.gauge("spool_max_bytes", "Limit of magne_spool_bytes."), func(s *spool) float64 { return float64(s.MaxBytes) })
	add(f.gauge("spool_oldest_timestamp_seconds", "Unix time of the oldest spooled message, or 0."), func(s *spool) float64 {
		if s.Oldest == nil {
			return 0
		}
		return float64(s.Oldest.Unix())
	})
	add(f.counter("spool_published_total", "Spooled messages that were confirmed."), func(s *spool) float64 { return float64(s.Published) })
	add(f.counter("spool_refused_total", "Messages that a full spool has refused."), func(s *spool) float64 { return float64(s.Refused) })
}

func (f *families) ofPools() {
	type stats = actors.PoolStats
	gauge := prometheus.GaugeValue
	counter := prometheus.CounterValue
	f.pool(gauge, "consuming", "1 while the pool has a consumer.", func(s *stats) float64 { return boolValue(s.Consuming) })
	f.pool(gauge, "suspended", "1 while an operator has paused the pool.", func(s *stats) float64 { return boolValue(s.Suspended) })
	f.pool(gauge, "parked", "1 while the pool is stopped because its workers crashed too often.", func(s *stats) float64 { return boolValue(s.Parked) })
	f.pool(gauge, "workers", "Workers that are up.", func(s *stats) float64 { return float64(s.Workers) })
	f.pool(gauge, "in_flight", "Deliveries taken and not settled.", func(s *stats) float64 { return float64(s.InFlight) })
	f.pool(gauge, "tasks_queued", "Prefetched jobs that wait for a worker.", func(s *stats) float64 { return float64(s.Queued) })
	f.pool(gauge, "tasks_running", "Jobs that are running.", func(s *stats) float64 { return float64(s.Running) })
	f.pool(gauge, "tasks_abandoned", "Tasks that ignore their timeout and still run.", func(s *stats) float64 { return float64(s.Abandoned) })
	f.pool(gauge, "watermark_high", "High watermark.", func(s *stats) float64 { return float64(s.High) })
	f.pool(gauge, "watermark_low", "Low watermark.", func(s *stats) float64 { return float64(s.Low) })
	f.pool(gauge, "watermark_paused", "1 while the pool takes no deliveries, from reaching the high watermark until it is back at the low one.", func(s *stats) float64 { return boolValue(s.Paused) })
	f.pool(counter, "watermark_pauses_total", "How often the high watermark was reached.", func(s *stats) float64 { return float64(s.Pauses) })
	f.pool(counter, "deliveries_total", "Deliveries taken.", func(s *stats) float64 { return float64(s.Delivered) })
	f.consumerState = f.gauge("consumer_state", "1 for the consumer's present state, 0 for others.", "pool", "state")
	f.pool(gauge, "consumer_starved", "1 while the pool has room and messages wait in its queue, but the broker delivers none.", func(s *stats) float64 { return boolValue(s.Liveness.Starved) })
	f.pool(gauge, "consumers_isolated", "Consumers that hold only old deliveries, so that an ack timeout affects no others.", func(s *stats) float64 { return float64(s.Liveness.Isolated) })
	f.pool(gauge, "deliveries_old", "Deliveries unsettled for half of the broker's ack timeout.", func(s *stats) float64 { return float64(s.Liveness.Old) })
	f.pool(gauge, "last_delivery_timestamp_seconds", "Unix time of the last delivery, or 0.", func(s *stats) float64 { return unix(s.Liveness.LastDelivery) })
	f.settlements = f.counter("settlements_total", "Deliveries settled.", "pool", "verdict")
	f.pool(counter, "deliveries_lost_total", "Deliveries whose consumer ended before they were settled.", func(s *stats) float64 { return float64(s.Lost) })
	f.pool(counter, "deliveries_adopted_total", "Redeliveries that joined their running job.", func(s *stats) float64 { return float64(s.Adopted) })
	f.pool(counter, "deliveries_recalled_total", "Redeliveries settled with the result of the earlier run.", func(s *stats) float64 { return float64(s.Recalled) })
	f.pool(counter, "deliveries_duplicate_total", "Messages that were published twice and run once.", func(s *stats) float64 { return float64(s.Duplicates) })
	f.pool(counter, "answers_total", "Replies delivered to the callers of jobs.", func(s *stats) float64 { return float64(s.Answered) })
	f.pool(counter, "answers_dropped_total", "Replies that were dropped, usually because the caller had stopped waiting.", func(s *stats) float64 { return float64(s.Unanswered) })
	f.pool(counter, "jobs_sent_total", "Jobs that tasks have sent, and next steps of chains.", func(s *stats) float64 { return float64(s.Sent) })
	f.pool(counter, "jobs_undelivered_total", "Jobs sent by tasks that could not be routed to their queue and became dead letters.", func(s *stats) float64 { return float64(s.Undelivered) })
	f.pool(counter, "results_after_loss_total", "Jobs that ended after their delivery was lost.", func(s *stats) float64 { return float64(s.ResultAfterLoss) })
	f.pool(gauge, "tasks_orphaned", "Jobs that run although their delivery is lost.", func(s *stats) float64 { return float64(s.Orphans) })
	f.pool(gauge, "suspects_waiting", "Suspects that wait; also in magne_tasks_queued.", func(s *stats) float64 { return float64(s.Suspects) })
	f.pool(counter, "suspects_run_total", "Runs of suspects.", func(s *stats) float64 { return float64(s.Quarantined) })
	f.pool(counter, "suspects_cleared_total", "Suspects that succeeded.", func(s *stats) float64 { return float64(s.Cleared) })
	f.pool(counter, "suspects_convicted_total", "Poison messages: jobs that crashed again while running alone, and became dead letters as worker_lost or instance_lost.", func(s *stats) float64 { return float64(s.Convicted) })
	f.durations = f.add("histogram", prometheus.UntypedValue, "task_duration_seconds", "How long handlers ran.", "pool")
}

func (f *families) ofSlots() {
	f.slots = f.gauge("slots", "Slots of worker processes.", "pool", "state")
	f.slotProcesses = f.gauge("slot_processes", "Processes of a worker, including those that are starting or draining.", "pool", "slot")
	f.slotOverdue = f.gauge("slot_overdue_jobs", "Jobs that keep running after their timeout or cancellation.", "pool", "slot")
	f.slotMemory = f.gauge("slot_resident_memory_bytes", "Memory of all processes of a worker.", "pool", "slot")
	f.slotCPU = f.gauge("slot_cpu_usage_ratio", "CPUs that all processes of a worker use.", "pool", "slot")
	f.slotTasks = f.counter("slot_tasks_total", "Jobs that ended in a worker process.", "pool", "slot", "result")
}

func (f *families) gauge(name, help string, labels ...string) *family {
	return f.add("gauge", prometheus.GaugeValue, name, help, labels...)
}

func (f *families) counter(name, help string, labels ...string) *family {
	return f.add("counter", prometheus.CounterValue, name, help, labels...)
}

func (f *families) pool(kind prometheus.ValueType, name, help string, value func(*actors.PoolStats) float64) {
	word := "gauge"
	if kind == prometheus.CounterValue {
		word = "counter"
	}
	f.perPool = append(f.perPool, poolFamily{f.add(word, kind, name, help, "pool"), value})
}

func (f *families) add(word string, kind prometheus.ValueType, name, help string, labels ...string) *family {
	full := prometheus.BuildFQName(namespace, "", name)
	added := &family{
		Metric: Metric{Name: full, Type: word, Labels: labels, Help: help},
		desc:   prometheus.NewDesc(full, help, labels, nil), kind: kind,
	}
	f.list = append(f.list, added)
	return added
}

// unix converts t to Unix seconds, and the zero time to 0.
func unix(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixNano()) / 1e9
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
