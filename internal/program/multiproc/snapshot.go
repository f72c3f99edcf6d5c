package multiproc

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/health"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// snapshotTimeout is how long a snapshot waits for the replicas.
const snapshotTimeout = 500 * time.Millisecond

// cachedTree is a replica's supervision tree and the time when it was fetched.
type cachedTree struct {
	tree *supervisor.Node // already passed through Relabel; read-only
	at   time.Time
}

// fetchTree fetches the replica's supervision tree and caches it.
func (m *replica) fetchTree(ctx context.Context) (*supervisor.Node, error) {
	p := m.proc.Load()
	tree, err := m.client.Tree(ctx)
	if err != nil {
		return nil, err
	}
	Relabel(tree, m.number)
	if p != nil && p == m.proc.Load() { // do not cache the tree of a process that has exited meanwhile
		m.tree.Store(&cachedTree{tree, time.Now()})
	}
	return tree, nil
}

// part returns the replica's current tree, or the cached tree if the replica does not respond.
func (m *replica) part(ctx context.Context) (Part, error) {
	part := Part{Replica: m.number}
	if m.proc.Load() == nil {
		return part, nil
	}
	tree, err := m.fetchTree(ctx)
	if err == nil {
		part.Tree = tree
		return part, nil
	}
	if old := m.tree.Load(); old != nil {
		part.Tree = old.tree
		part.Age = time.Since(old.at)
	}
	return part, nil
}

func (g *Group) parts() []Part {
	ctx, cancel := context.WithTimeout(context.Background(), snapshotTimeout)
	defer cancel()
	var parts []Part
	for _, a := range each(g.replicas, func(m *replica) (Part, error) { return m.part(ctx) }) {
		if a.err == nil {
			parts = append(parts, a.value)
		}
	}
	return parts
}

// Tree returns a snapshot of the supervision tree, including the trees of all replicas, or nil before
// Run. It blocks for at most half a second.
func (g *Group) Tree() *supervisor.Node { return Merge(g.Own(), g.parts()) }

// Own is like Tree, but omits the replicas' trees. It does not block.
func (g *Group) Own() *supervisor.Node {
	root := g.system.Snapshot()
	if root != nil {
		g.measure(root)
	}
	return root
}

// measure adds this process's PID, memory and CPU use to the root node.
func (g *Group) measure(root *supervisor.Node) {
	used := g.self.Usage()
	root.PID = new(os.Getpid())
	root.RSS = used.RSS
	root.CPU = used.CPU
}

// Inspect returns the subtree with the given id in full detail, or nil if there is none. It blocks
// for at most two seconds, and fails if the node's replica does not answer in time.
func (g *Group) Inspect(id string) (*supervisor.Node, error) {
	base, number := control.CutReplica(id)
	if m := g.replica(number); m != nil {
		ctx, cancel := context.WithTimeout(context.Background(), 3*snapshotTimeout)
		defer cancel()
		n, err := m.client.Inspect(ctx, base)
		if err != nil {
			return nil, timeoutError(number, err)
		}
		return Relabel(n, number), nil
	}
	n := g.system.Inspect(id)
	if n != nil && n.Kind == treenode.Root {
		g.measure(n)
	}
	if n != nil && len(n.Children) == 0 && n.Kind != treenode.Replica {
		return n, nil
	}
	return Merge(n, g.parts()), nil
}

// timeoutError returns an error that names the replica if err is a timeout, and otherwise nil. A request
// also fails while a replica starts or after it has exited, but then there is nothing to show.
func timeoutError(number int, err error) error {
	if cause, ok := errors.AsType[net.Error](err); ok && cause.Timeout() {
		return fmt.Errorf("%s did not answer in time", nodeID(number))
	}
	return nil
}

// replica returns the replica with the given number, or nil.
func (g *Group) replica(number int) *replica {
	if number < 1 || number > len(g.replicas) {
		return nil
	}
	return g.replicas[number-1]
}

// inspect adds the PID, memory use and exit history to the replica's node. It reads only atomics and
// the kernel's statistics for the process.
func (m *replica) inspect(n *supervisor.Node) {
	n.Generation = m.spawned.Load()
	exits := *m.exits.Load()
	if len(exits) > 0 {
		n.LastExit = exits[len(exits)-1].String()
	}
	if n.InDetail {
		for _, e := range slices.Backward(exits) {
			n.Exits = append(n.Exits, exitOf(e))
		}
	}
	p := m.proc.Load()
	if p == nil {
		if n.State == treenode.Up { // the old process has exited, and the new one has not started
			n.State = treenode.Starting
		}
		return
	}
	n.PID = new(p.PID())
	if s, err := p.Stat(); err == nil {
		n.RSS = s.RSS
	}
	if n.State == treenode.Up && !m.up.Load() {
		n.State = treenode.Starting
	}
}

// Tasks returns the running tasks of all replicas, the oldest first. It blocks for at most half a second.
// If a replica does not answer in time, Tasks returns the tasks of the others and an error.
func (g *Group) Tasks() ([]control.Task, error) {
	ctx, cancel := context.WithTimeout(context.Background(), snapshotTimeout)
	defer cancel()
	var all []control.Task
	var late []error
	for _, a := range each(g.replicas, func(m *replica) ([]control.Task, error) { return m.client.Tasks(ctx) }) {
		if err := timeoutError(a.number, a.err); err != nil {
			late = append(late, err)
		}
		for _, t := range a.value {
			all = append(all, RelabelTask(t, a.number))
		}
	}
	slices.SortStableFunc(all, func(a, b control.Task) int { return a.Since.Compare(b.Since) })
	return all, joined(late)
}

// AddPrograms puts into c what the replicas that answer know about their worker programs.
func (g *Group) AddPrograms(c *control.Configuration) {
	ctx, cancel := context.WithTimeout(context.Background(), snapshotTimeout)
	defer cancel()
	c.TaskQueues = map[string]string{}
	c.MaxBodies = map[string]int{}
	c.Outboxes = map[string]string{}
	for _, a := range each(g.replicas, func(m *replica) (*control.Configuration, error) { return m.client.Configuration(ctx) }) {
		if a.err == nil {
			maps.Copy(c.TaskQueues, a.value.TaskQueues)
			maps.Copy(c.MaxBodies, a.value.MaxBodies)
			maps.Copy(c.Outboxes, a.value.Outboxes)
		}
	}
}

// RelabelTask adds the replica's number to the task's worker id. It also adds it to a task id that
// the pool generated, such as mail#17, because those are unique only within one replica.
func RelabelTask(t control.Task, number int) control.Task {
	t.Worker = control.At(t.Worker, number)
	if strings.HasPrefix(t.ID, t.Pool+"#") {
		t.ID = control.At(t.ID, number)
	}
	return t
}

// Up reports whether all replicas have finished starting.
func (g *Group) Up() bool {
	return !slices.ContainsFunc(g.replicas, func(m *replica) bool { return !m.up.Load() })
}

// Ping blocks until the root supervisor has answered, or ctx ends.
func (g *Group) Ping(ctx context.Context) error { return g.system.Ping(ctx) }

// Report combines the readiness reports of all replicas. It blocks until all have responded or ctx
// ends.
func (g *Group) Report(ctx context.Context) health.Report {
	all := health.Report{Reasons: append([]string{}, health.AboutBroker(g.system.Snapshot())...), Pools: []health.Pool{}}
	for _, a := range each(g.replicas, func(m *replica) (r health.Report, err error) {
		err = m.client.Report(ctx, &r)
		return r, err
	}) {
		all = AddReport(all, a.number, a.value, a.err)
	}
	all.Ready = len(all.Reasons) == 0
	return all
}

// Work returns the status of each pool, summed over all replicas. It blocks for at most half a
// second.
func (g *Group) Work() control.Work {
	ctx, cancel := context.WithTimeout(context.Background(), snapshotTimeout)
	defer cancel()
	own := g.system.Snapshot()
	all := control.Work{Pools: []control.PoolWork{}, Troubles: health.AboutBroker(own)}
	for _, a := range each(g.replicas, func(m *replica) (control.Work, error) { return m.client.Work(ctx) }) {
		if a.err != nil {
			a.value = control.Work{Troubles: []string{"it does not answer"}}
		}
		health.AddReplica(&all, a.number, a.value, time.Now())
	}
	all.Warnings = append(all.Warnings, supervisor.Warnings(own)...) // about the replicas and the embedded broker
	return all
}

// AddReport adds one replica's readiness report, or the error from fetching it, to all. It does not
// set Ready.
func AddReport(all health.Report, number int, r health.Report, err error) health.Report {
	id := nodeID(number)
	if err != nil {
		all.Reasons = append(all.Reasons, id+" does not answer: "+err.Error())
		return all
	}
	for _, reason := range r.Reasons {
		all.Reasons = append(all.Reasons, id+": "+reason)
	}
	for _, p := range r.Pools {
		p.Pool = control.At(p.Pool, number)
		all.Pools = append(all.Pools, p)
	}
	if all.Unasked == "" {
		all.Unasked = r.Unasked
	}
	return all
}

// Metrics returns the metrics of each responding replica in Prometheus text format, by replica
// number. It blocks until all have responded or ctx ends.
func (g *Group) Metrics(ctx context.Context) map[int][]byte {
	all := map[int][]byte{}
	for _, a := range each(g.replicas, func(m *replica) ([]byte, error) { return m.client.Metrics(ctx) }) {
		if a.err == nil {
			all[a.number] = a.value
		}
	}
	return all
}
