package top

import (
	"math"
	"time"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Snapshot is the supervision tree at one moment. It is immutable.
type Snapshot struct {
	Time time.Time
	Root *supervisor.Node
}

// Sample is a Snapshot with the rates since the one before it.
type Sample struct {
	Time    time.Time      `json:"time"`
	Seconds float64        `json:"seconds"` // time since the previous snapshot; 0 if there was none, and then there are no rates
	Health  control.Health `json:"health"`

	Warnings []supervisor.Warning `json:"warnings,omitempty"`

	// Totals over the nodes that own each counter: routers, workers and slots.
	InFlight    int64    `json:"in_flight"`
	Queued      int64    `json:"queued"`            // without the broker's queues
	Backlog     int64    `json:"backlog,omitempty"` // jobs that wait in the job store
	Running     int64    `json:"running"`
	Settled     int64    `json:"settled"`
	SettledRate *float64 `json:"settled_per_s,omitempty"`
	Restarts    int64    `json:"restarts"`              // over all nodes
	CPU         float64  `json:"cpu_percent,omitempty"` // total of the worker processes; 100 is one CPU
	RSS         int64    `json:"rss_bytes,omitempty"`   // total of the worker processes

	Nodes []Line `json:"nodes"` // in the order of the tree, root first

	allQueued control.QueuedCounter // with the broker's queues
}

// Line is a node of a Sample.
type Line struct {
	*supervisor.Node
	Children []string `json:"children"` // the children's ids instead of nested nodes

	// SettledRate is a router's settled deliveries per second. A router's ancestors have the sum over
	// their routers.
	SettledRate *float64 `json:"settled_per_s,omitempty"`
	HandledRate *float64 `json:"handled_per_s,omitempty"` // actor messages handled per second
	TasksRate   *float64 `json:"tasks_per_s,omitempty"`   // tasks per second that a slot has finished or failed
	NewRestarts *int64   `json:"new_restarts,omitempty"`  // since the snapshot before

	parent int // index of the node above; -1 for the root
	below  int // number of descendants, which directly follow this node in Sample.Nodes

	// The column QUEUED, which includes the broker's queue.
	queuedJobs *int64
	queuedCell string
}

// Measure returns the sample of cur with the rates since prev. If prev is the zero Snapshot there are
// no rates. A counter that has decreased is assumed to have restarted at 0. A new node has no rates
// yet.
func Measure(prev, cur Snapshot) *Sample {
	s := &Sample{Time: cur.Time, Health: control.TreeHealth(cur.Root), Warnings: control.Distinct(supervisor.Warnings(cur.Root))}
	if prev.Root != nil && cur.Time.After(prev.Time) {
		s.Seconds = round(cur.Time.Sub(prev.Time).Seconds(), 1e6)
	}
	if cur.Root != nil {
		s.add(cur.Root, -1)
	}
	m := measure{seconds: s.Seconds, before: map[string]*supervisor.Node{}}
	if s.Seconds > 0 {
		m.index(prev.Root)
	}
	for i := range s.Nodes {
		m.line(&s.Nodes[i])
	}
	s.sum()
	return s
}

// add appends n and what is below it.
func (s *Sample) add(n *supervisor.Node, parent int) {
	i := len(s.Nodes)
	s.Nodes = append(s.Nodes, Line{Node: n, Children: make([]string, 0, len(n.Children)), parent: parent})
	s.Nodes[i].queuedJobs, s.Nodes[i].queuedCell = s.allQueued.Node(n)
	for _, c := range treequery.Children(n) {
		s.Nodes[i].Children = append(s.Nodes[i].Children, c.ID)
		s.add(c, i)
	}
	s.Nodes[i].below = len(s.Nodes) - i - 1
}

// backlog counts the stored jobs of each queue once, although each of its pools and replicas reports them.
func (s *Sample) backlog() int64 {
	byQueue := control.Backlog{}
	for i := range s.Nodes {
		if l := &s.Nodes[i]; l.Queue != nil && len(l.Backlog) > 0 {
			byQueue[l.Queue.Name] = control.Backlog(l.Backlog).Total()
		}
	}
	return byQueue.Total()
}

// sum computes the totals. Like control.Status, it counts each value only at the kind of node that
// owns it, because ancestors may show sums of their own.
func (s *Sample) sum() {
	s.Backlog = s.backlog()
	for i := len(s.Nodes) - 1; i >= 0; i-- { // children before their parent
		l := &s.Nodes[i]
		s.Restarts += value(l.Restarts)
		switch l.Kind {
		case treenode.Router:
			s.InFlight += value(l.InFlight)
			s.Queued += value(l.Queued)
			s.Settled += value(l.Settled)
		case treenode.Worker, treenode.Slot:
			s.Running += value(l.Running)
			s.CPU = round(s.CPU+l.CPU, 100)
			s.RSS += l.RSS
		}
		if l.SettledRate == nil || i == 0 {
			continue
		}
		if p := &s.Nodes[l.parent]; p.Settled == nil {
			if p.SettledRate == nil {
				p.SettledRate = new(float64)
			}
			*p.SettledRate = round(*p.SettledRate+*l.SettledRate, 100)
		}
	}
	if len(s.Nodes) > 0 {
		s.SettledRate = s.Nodes[0].SettledRate
	}
}

// measure compares two snapshots.
type measure struct {
	seconds float64
	before  map[string]*supervisor.Node // the first snapshot, by id
}

func (m *measure) index(n *supervisor.Node) {
	m.before[n.ID] = n
	for _, c := range treequery.Children(n) {
		m.index(c)
	}
}

func (m *measure) line(l *Line) {
	old := m.before[l.ID]
	if old == nil {
		return
	}
	l.SettledRate = m.rate(old.Settled, l.Settled)
	l.HandledRate = m.rate(old.Handled, l.Handled)
	l.TasksRate = m.rate(tasks(old), tasks(l.Node))
	if old.Restarts != nil && l.Restarts != nil {
		l.NewRestarts = new(increase(*old.Restarts, *l.Restarts))
	}
}

// tasks is how many tasks a slot has ended, or nil.
func tasks(n *supervisor.Node) *int64 {
	if n.TasksDone == nil {
		return nil
	}
	return new(*n.TasksDone + value(n.TasksFailed))
}

// rate is how much a counter grows in a second, or nil.
func (m *measure) rate(old, cur *int64) *float64 {
	if old == nil || cur == nil {
		return nil
	}
	return new(round(float64(increase(*old, *cur))/m.seconds, 100))
}

func increase(old, cur int64) int64 {
	if cur < old {
		return cur
	}
	return cur - old
}

// round rounds x to a multiple of 1/parts.
func round(x, parts float64) float64 { return math.Round(x*parts) / parts }

func value(p *int64) int64 {
	if p == nil {
		return 0
	}
	return *p
}

// ended returns a node's throughput: its settled deliveries or finished tasks per second, or nil.
func (l *Line) ended() *float64 {
	if l.SettledRate == nil {
		return l.TasksRate
	}
	return l.SettledRate
}
