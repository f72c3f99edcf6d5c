package embedded

import (
	"cmp"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/internal/version"
)

// Status is a snapshot of a broker's state, for display or for encoding as JSON.
type Status struct {
	Version string        `json:"version"`
	Dir     string        `json:"dir"` // data directory; "" if the broker is in memory only
	Uptime  time.Duration `json:"uptime_ns"`
	Blocked string        `json:"blocked"` // why publishers are blocked; "" if they are not

	Connections []ConnectionStatus `json:"connections"` // oldest first
	Accepted    uint64             `json:"accepted"`    // connections accepted since Open
	Channels    int                `json:"channels"`
	Consumers   int                `json:"consumers"`

	Exchanges int           `json:"exchanges"`
	Bindings  int           `json:"bindings"`
	Ready     int           `json:"ready"`   // messages waiting for delivery, in all queues
	Unacked   int           `json:"unacked"` // messages delivered and not yet settled
	Queues    []QueueStatus `json:"queues"`  // sorted by name

	Published uint64 `json:"published"` // Published, Delivered and Acked count messages since Open
	Delivered uint64 `json:"delivered"`
	Acked     uint64 `json:"acked"`

	MemoryBytes    int64  `json:"memory_bytes"`    // size of the messages held in memory
	TransientBytes int64  `json:"transient_bytes"` // the part of MemoryBytes that is not also on disk
	LogBytes       int64  `json:"log_bytes"`
	Segments       int    `json:"segments"`
	Syncs          uint64 `json:"syncs"` // fsyncs since Open

	// OldestSegmentQueues is set while the disk is full. It names the queues that have messages in the oldest
	// segment, beginning with the one that has the most bytes there. The log shrinks only from that end.
	OldestSegmentQueues []string `json:"oldest_segment_queues,omitempty"`
}

// ConnectionStatus is a snapshot of one client connection.
type ConnectionStatus struct {
	ID       uint64    `json:"id"`
	Remote   string    `json:"remote"`
	User     string    `json:"user"`
	Name     string    `json:"name"`  // the client's connection_name, or else its product name
	State    string    `json:"state"` // opening, running, blocked, closing
	Since    time.Time `json:"since"`
	Channels int       `json:"channels"`
	Buffered int       `json:"buffered_bytes"` // bytes waiting to be written to the client
}

// QueueStatus is a snapshot of one queue.
type QueueStatus struct {
	Name       string         `json:"name"`
	Type       string         `json:"type"` // classic or quorum
	Durable    bool           `json:"durable"`
	AutoDelete bool           `json:"auto_delete"`
	Exclusive  bool           `json:"exclusive"`
	Args       map[string]any `json:"arguments,omitempty"`
	Ready      int            `json:"ready"`
	Unacked    int            `json:"unacked"`
	Consumers  int            `json:"consumers"`
	Persistent int            `json:"persistent"` // number of messages stored on disk
	BodyBytes  int64          `json:"body_bytes"`
	Unreadable int            `json:"unreadable,omitempty"` // number of ready messages that cannot be read from disk
}

// Status returns a snapshot of the broker. It does not wait for the disk or for any client.
func (b *Broker) Status() Status {
	e := b.engine.Stats()
	s := Status{
		Version: version.Current(), Dir: b.o.Dir, Uptime: time.Since(b.opened),
		Connections: b.connectionStatus(), Consumers: e.Consumers,
		Exchanges: e.Exchanges, Bindings: e.Bindings, Ready: e.Ready, Unacked: e.Unacked,
		Published: e.Published, Delivered: e.Delivered, Acked: e.Acked,
		MemoryBytes: e.MemoryBytes, TransientBytes: e.TransientBytes,
		LogBytes: e.LogBytes, Segments: e.Segments, Syncs: e.Syncs, OldestSegmentQueues: b.engine.OldestSegmentQueues(),
	}
	for _, c := range s.Connections {
		s.Channels += c.Channels
	}
	for _, q := range b.engine.Queues() {
		s.Queues = append(s.Queues, queueStatus(q))
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	s.Accepted = b.accepted
	s.Blocked = b.alarms.reason()
	return s
}

// fleetQueue holds the state of the fleet, which the members publish again by themselves.
const fleetQueue = "magne.v1.leader"

// warnDiscarded logs how many messages end with the broker. It leaves out temporary queues, such as
// those for replies.
func (b *Broker) warnDiscarded() {
	total := 0
	queues := []string{}
	for _, q := range b.engine.Queues() {
		if n := q.Ready + q.Unacked - q.Persistent - q.Unwritten; n > 0 && !q.AutoDelete && !q.Exclusive && q.Args["x-expires"] == nil && q.Name != fleetQueue {
			total = total + n
			queues = append(queues, q.Name)
		}
	}
	why := "they are not persistent, or their queue is not durable"
	if b.o.Dir == "" {
		why = "the broker keeps them only in memory; set Options.Dir to keep them"
	}
	if total > 0 {
		b.o.Logger.Warn("discarding messages that are still queued", "messages", total, "queues", queues, "why", why)
	}
}

func queueStatus(q engine.QueueInfo) QueueStatus {
	return QueueStatus{
		Name: q.Name, Type: q.Type, Durable: q.Durable, AutoDelete: q.AutoDelete, Exclusive: q.Exclusive,
		Args: q.Args, Ready: q.Ready, Unacked: q.Unacked, Consumers: q.Consumers,
		Persistent: q.Persistent, BodyBytes: q.BodyBytes, Unreadable: q.Unreadable,
	}
}

func (b *Broker) connectionStatus() []ConnectionStatus {
	all := []ConnectionStatus{}
	for _, c := range b.connections() {
		all = append(all, c.status())
	}
	slices.SortFunc(all, func(x, y ConnectionStatus) int { return cmp.Compare(x.ID, y.ID) })
	return all
}
