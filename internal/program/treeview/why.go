package treeview

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Why explains the state of the node with that id in plain sentences: first the node, then the nodes
// that it depends on, down to the root cause. The result is empty if there is no such node. judged
// holds the pool conditions from the instance's health check, if it has one.
func Why(root *supervisor.Node, id string, now time.Time, judged ...control.PoolWork) []string {
	w := why{now: now, root: root, explained: map[*supervisor.Node]bool{}}
	if n := treequery.Find(root, id); n != nil {
		if isPool(n) || n.Kind == treenode.Pool {
			w.pool(treequery.Find(root, "router:"+strings.TrimPrefix(id, "pool:")), judged)
		}
		for i := range judged {
			if n == root && judged[i].Listed(supervisor.Warnings(root)) {
				w.condition(&judged[i])
			}
		}
		w.warnings(n)
		w.node(n)
		w.restarts(n)
	}
	return w.lines
}

// pool starts the explanation with whether the pool is working, because users want to know that
// first.
func (w *why) pool(router *supervisor.Node, judged []control.PoolWork) {
	if router == nil {
		return
	}
	name := poolOf(router)
	switch i := slices.IndexFunc(judged, func(p control.PoolWork) bool { return slices.Contains(p.Nodes, name) }); {
	case i >= 0:
		w.condition(&judged[i])
	case router.State == treenode.Consuming:
		w.addf("The pool %s is working.", name)
	case router.State == treenode.Paused:
		w.addf("The pool %s is working and has reached its high watermark.", name)
	default:
		w.addf("The pool %s is not consuming from its queue.", name)
	}
	w.warnings(router)
	w.node(router)
}

// condition adds the condition of a pool, and its advice.
func (w *why) condition(p *control.PoolWork) {
	w.addf("%s", poolSummary(p))
	if p.Advice != "" {
		w.addf("Advice: %s", clean(p.Advice))
	}
}

// warnings adds the warnings of n and its descendants. For a router it also adds warnings about its
// pool or throttle from anywhere in the tree.
func (w *why) warnings(n *supervisor.Node) {
	all := supervisor.Warnings(n)
	if n.Kind == treenode.Router {
		pool, _, _ := strings.Cut(poolOf(n), "@")
		for _, x := range supervisor.Warnings(w.root) {
			about := pool
			if x.Kind == warning.ThrottleOverruled && n.Throttle != nil {
				about = n.Throttle.Name
			}
			if x.Name == about && !strings.HasPrefix(x.Kind, "schedule_") {
				all = append(all, x)
			}
		}
	}
	for _, x := range control.Distinct(all) {
		w.addf("%s", Warning(x))
		w.addf("%s", x.Remedy)
	}
}

// maxCauses is the maximum number of unhealthy descendants that are explained in detail.
const maxCauses = 3

// why collects the sentences of an explanation. Each node is explained at most once.
type why struct {
	now       time.Time
	root      *supervisor.Node
	explained map[*supervisor.Node]bool
	lines     []string
}

func (w *why) addf(format string, args ...any) {
	if line := clean(fmt.Sprintf(format, args...)); !slices.Contains(w.lines, line) {
		w.lines = append(w.lines, line)
	}
}

// node explains n, and then what n depends on.
func (w *why) node(n *supervisor.Node) {
	if n == nil || w.explained[n] {
		return
	}
	w.explained[n] = true
	w.state(n)
	w.ended(n)
	for _, line := range slices.Concat(throttled(n), stored(n), held(n)) {
		w.addf("%s", line)
	}
	w.consumer(n)
	w.spool(n)
	w.otherProblems(n)
	switch {
	case n.Kind == treenode.Router && awaitsFirstWorker(n):
		w.node(treequery.Find(w.root, "pool:"+poolOf(n)))
	case n.Kind == treenode.Router && (n.State == treenode.Connecting || n.State == treenode.Starting):
		w.explainIfUnhealthy(w.session(n))
	case n.State == treenode.Paused:
		w.workers(n)
	case n.State == treenode.Suspended && !byOperator(n):
		w.node(treequery.Find(w.root, "pool:"+poolOf(n)))
	case n.State == treenode.Down || n.State == treenode.Stopping || n.State == treenode.Failed && parked(w.parent(n)):
		w.above(n)
	case isPool(n):
		for _, c := range n.Children {
			w.node(c)
		}
	case isWorker(n) && control.StateHealth(n.State) == control.Healthy && value(n.Running) == 0:
		w.node(w.router(n))
	}
	w.below(n)
}

// state adds the sentence that explains the node's state.
func (w *why) state(n *supervisor.Node) {
	switch n.State {
	case treenode.Failed:
		w.failed(n)
	case treenode.Backoff:
		next := "restarts soon"
		if n.Until != nil {
			next = "restarts in " + display.Age(n.Until.Sub(w.now))
		}
		w.addf("%s is in backoff%s: it ended with %s, and %s (restarts so far: %d).", n.ID, w.lasting(n), w.reason(n), next, value(n.Restarts))
	case treenode.Paused:
		w.addf("%s is full%s: %d of %d deliveries in flight (high), it resumes at %d; %d running, %d waiting.",
			n.ID, w.lasting(n), value(n.InFlight), value(n.High), value(n.Low), value(n.Running), value(n.Queued))
	case treenode.Suspended:
		w.suspended(n)
	case treenode.Connecting:
		w.connecting(n)
	case treenode.Starting:
		step := ""
		if n.Step != "" {
			step = ": its process reports the step " + strconv.Quote(n.Step)
		}
		w.addf("%s is starting%s%s%s.", n.ID, w.lasting(n), step, w.before(n))
	case treenode.Stopping, treenode.Draining:
		w.addf("%s is stopping%s: it accepts no new jobs and lets running jobs finish.", n.ID, w.lasting(n))
	case treenode.Abandoned:
		w.addf("%s is abandoned%s: it did not stop within its shutdown timeout and may still be running. Restart the instance to be sure that it ends.", n.ID, w.lasting(n))
	case treenode.Down:
		w.addf("%s is down%s%s.", n.ID, w.lasting(n), w.before(n))
	default:
		w.working(n)
	}
}

// working adds the sentence for a node that is healthy or has a state that this package does not
// know.
func (w *why) working(n *supervisor.Node) {
	switch {
	case n.Kind == treenode.Router && n.Consumer != nil && n.Consumer.Starved:
		w.addf("%s is %s%s but starved: %s.", n.ID, n.State, w.lasting(n), n.Consumer.Probe)
	case n.Kind == treenode.Router && value(n.InFlight) == 0 && len(n.Backlog) > 0:
		w.addf("%s is %s%s and takes its jobs from the job store: %d running.", n.ID, n.State, w.lasting(n), value(n.Running))
	case n.Kind == treenode.Router && value(n.InFlight) == 0 && outdated(n.Consumer):
		w.addf("%s is %s%s and has received no message yet.", n.ID, n.State, w.lasting(n))
	case n.Kind == treenode.Router && value(n.InFlight) == 0:
		w.addf("%s is %s%s and has nothing in flight: the broker has no message for it now.", n.ID, n.State, w.lasting(n))
	case n.Kind == treenode.Router:
		w.addf("%s is %s%s: %d of %d deliveries in flight (high); %d running, %d waiting.",
			n.ID, n.State, w.lasting(n), value(n.InFlight), value(n.High), value(n.Running), value(n.Queued))
	case n.Running != nil && value(n.Running) == 0:
		w.addf("%s is %s%s and idle: no job is assigned to it.", n.ID, n.State, w.lasting(n))
	case n.Running != nil:
		w.addf("%s is %s%s and %s: %d running, %d waiting.", n.ID, n.State, w.lasting(n), w.busy(n), value(n.Running), value(n.Queued))
	case n.Address != "":
		w.addf("%s is %s to %s%s%s.", n.ID, n.State, n.Address, w.lasting(n), w.before(n))
	case n.Outbox != nil && n.Outbox.Readable:
		w.addf("%s is %s%s: it has published %s, and its table has %s.", n.ID, n.State, w.lasting(n), display.Count(n.Outbox.Published, "job"), display.Count(n.Outbox.Rows, "row"))
	case n.Kind == treenode.Pool:
		w.addf("%s is %s%s%s%s.", n.ID, n.State, w.lasting(n), workersUp(n), w.before(n))
	default:
		w.addf("%s is %s%s%s.", n.ID, n.State, w.lasting(n), w.before(n))
	}
	if n.Blocked != "" {
		w.addf("The broker blocks publishes from this instance: %s.", n.Blocked)
	}
}

// busy describes the task that a worker process is running.
func (w *why) busy(n *supervisor.Node) string {
	if n.TaskName == "" {
		return "busy"
	}
	what := n.TaskName
	if n.Progress != "" {
		what += " " + n.Progress
	}
	if n.TaskSince != nil {
		what += ", for " + display.Since(n.TaskSince, w.now)
	}
	return "busy with " + what
}

// suspended adds the sentence for a router that is not consuming because an operator paused it or its
// pool is parked.
func (w *why) suspended(n *supervisor.Node) {
	pool := poolOf(n)
	running := fmt.Sprintf("%d running, and no new jobs are accepted", value(n.Running))
	if n.HeldBy == treenode.HeldByFleet {
		w.addf("%s is paused on all instances %s. %s. End that with `magne-actors resume %s`.", n.ID, n.FleetPause, running, toResume(pool, n.HeldBy))
		return
	}
	if strings.HasSuffix(n.Detail, treenode.PurgeDetail) {
		w.addf("%s is paused%s: %s until the purge of its queue has ended.", n.ID, w.lasting(n), running)
		return
	}
	if byOperator(n) {
		w.addf("%s is paused by an operator%s: %s until `magne-actors resume %s`.", n.ID, w.lasting(n), running, pool)
		return
	}
	w.addf("%s has not been consuming%s because its pool is parked: %s.", n.ID, w.lasting(n), running)
}

// byOperator reports whether an operator suspended the router, as opposed to its pool being parked.
func byOperator(n *supervisor.Node) bool { return n.HeldBy != treenode.HeldByParking }

// awaitsFirstWorker reports whether the router is waiting for the first worker of its pool to start.
func awaitsFirstWorker(n *supervisor.Node) bool { return n.HeldBy == treenode.HeldByNoWorkers }

// isPool reports whether n is the top supervisor of a pool, the node whose id is the pool's name.
func isPool(n *supervisor.Node) bool {
	return n.Kind == treenode.Supervisor && slices.ContainsFunc(n.Children, func(c *supervisor.Node) bool { return c.Kind == treenode.Router })
}

func parked(n *supervisor.Node) bool { return n != nil && n.State == treenode.Failed && n.Parked }

// poolOf is the name of a router's pool.
func poolOf(router *supervisor.Node) string { return strings.TrimPrefix(router.ID, "router:") }

func isWorker(n *supervisor.Node) bool { return n.Kind == treenode.Worker || n.Kind == treenode.Slot }

// processes adds how the previous process of a worker slot exited.
func (w *why) processes(n *supervisor.Node) {
	switch {
	case n.LastExit == "" || w.repeats(n.LastExit):
	case n.PID != nil:
		w.addf("The previous process of %s: %s.", n.ID, n.LastExit)
	default:
		w.addf("The last process of %s: %s.", n.ID, n.LastExit)
	}
}

// workersUp describes how many of a pool's workers are up.
func workersUp(pool *supervisor.Node) string {
	w := pool.Workers
	if w == nil {
		return ""
	}
	text := fmt.Sprintf(" with %d of %d workers up", w.Up, w.Size)
	if w.Max > 0 {
		text += fmt.Sprintf(", autoscaling from %d to %d", w.Min, w.Max)
	}
	return text
}

// failures lists the children of a supervisor that have failed most often.
func (w *why) failures(n *supervisor.Node) {
	list := slices.DeleteFunc(slices.Clone(n.Children), func(c *supervisor.Node) bool { return value(c.Failures) == 0 })
	slices.SortStableFunc(list, func(a, b *supervisor.Node) int { return int(value(b.Failures) - value(a.Failures)) })
	var parts []string
	for _, c := range list[:min(len(list), maxCauses)] {
		parts = append(parts, fmt.Sprintf("%s %s", c.ID, display.Count(value(c.Failures), "time")))
	}
	if len(parts) > 0 {
		w.addf("Most failures since the start: %s.", strings.Join(parts, ", "))
	}
}

func (w *why) failed(n *supervisor.Node) {
	switch {
	case parked(n):
		w.addf("%s is parked%s: %s. Its siblings keep running; %s", n.ID, w.lasting(n), w.reason(n), w.recovery(n))
		w.failures(n)
		for _, c := range treequery.Flat(n)[1:] {
			w.explained[c] = true // they are down only because their supervisor is parked
		}
	case n.Consumer != nil && n.Consumer.Fault == "abandoned":
		w.addf("%s has been unable to run jobs%s: %s.", n.ID, w.lasting(n), w.reason(n))
	case n.Kind == treenode.Router && value(n.High) > 0:
		w.addf("%s has been unable to consume%s: %s. %s", n.ID, w.lasting(n), w.reason(n), w.again(n.Consumer))
	default:
		w.addf("%s has been in the failed state%s: %s.", n.ID, w.lasting(n), w.reason(n))
	}
}

// otherProblems adds problems that a node can have in any state, such as abandoned goroutines or a
// blocked mailbox.
func (w *why) otherProblems(n *supervisor.Node) {
	if a := value(n.Abandoned); a > 0 && n.State != treenode.Abandoned {
		w.addf("%s: %s after the timeout and may still run.", n.ID, display.CountPhrase(a, "goroutine was abandoned", "goroutines were abandoned"))
	}
	if n.BusySince != nil && w.now.Sub(*n.BusySince) >= time.Second {
		w.addf("The actor of %s has been handling one message for %s; its mailbox holds %d more.", n.ID, display.Since(n.BusySince, w.now), value(n.Mailbox))
	}
	w.quarantine(n)
	w.processes(n)
	if n.LogDropped > 0 {
		w.addf("The log of %s has dropped %s: its process logs faster than the pool's logs.rate allows.", n.ID, display.Count(n.LogDropped, "line"))
	}
	if win := n.Window; win != nil && win.Restarts > 0 && !parked(n) {
		w.addf("%s has restarted children %s within %s; at more than %d it gives up.", n.ID, display.Count(win.Restarts, "time"), display.Age(win.Period), win.Intensity)
	}
}

// workers summarizes the workers of a router's pool and explains the unhealthy ones.
func (w *why) workers(router *supervisor.Node) {
	parent := w.parent(router)
	if parent == nil {
		return
	}
	all := slices.DeleteFunc(treequery.Flat(parent), func(n *supervisor.Node) bool { return !isWorker(n) })
	busy := 0
	for _, n := range all {
		if value(n.Running) > 0 {
			busy++
		}
	}
	w.busyWorkers(busy, len(all))
	w.unhealthyWorkers(all)
	for _, c := range parent.Children {
		if c != router {
			w.explainIfUnhealthy(c)
			w.below(c)
		}
	}
}

// busyWorkers adds how many of a pool's workers are running tasks.
func (w *why) busyWorkers(busy, all int) {
	switch {
	case all == 0: // the explanation of the pool's supervisor covers this
	case all == 1 && busy == 1:
		w.addf("Its only worker is busy.")
	case all == 1:
		w.addf("Its only worker is not running a job.")
	case busy == 1:
		w.addf("1 of its %d workers runs jobs.", all)
	default:
		w.addf("%d of its %d workers run jobs.", busy, all)
	}
}

// unhealthyWorkers adds the number of unhealthy workers, grouped by state and error.
func (w *why) unhealthyWorkers(workers []*supervisor.Node) {
	var order []string
	n := map[string]int{}
	for _, c := range workers {
		if control.StateHealth(c.State) == control.Healthy {
			continue
		}
		what := c.State
		if c.State == treenode.Backoff {
			what = "in backoff after " + w.reason(c)
		}
		n[what]++
		if n[what] == 1 {
			order = append(order, what)
		}
	}
	for _, what := range order {
		verb := "are"
		if n[what] == 1 {
			verb = "is"
		}
		w.addf("%d of %d %s %s.", n[what], len(workers), verb, what)
	}
}

// below explains up to maxCauses unhealthy descendants of n, likely root causes first.
func (w *why) below(n *supervisor.Node) {
	var sick []*supervisor.Node
	for _, c := range treequery.Flat(n)[1:] {
		if control.NodeHealth(c) != control.Healthy && !w.explained[c] {
			sick = append(sick, c)
		}
	}
	if len(sick) == 0 {
		return
	}
	slices.SortStableFunc(sick, func(a, b *supervisor.Node) int { return rank(a) - rank(b) })
	if len(sick) > 1 {
		w.addf("Below %s %d nodes are not healthy: %s.", n.ID, len(sick), states(sick))
	}
	followed := 0
	for _, c := range sick {
		if followed < maxCauses && !w.explained[c] { // explaining a parked pool also covers its children
			w.node(c)
			followed++
		}
	}
}

// rank orders nodes so that the states most likely to be the root cause come first.
func rank(n *supervisor.Node) int {
	likely := []string{treenode.Failed, treenode.Abandoned, treenode.Backoff, treenode.Connecting, treenode.Starting}
	if i := slices.Index(likely, n.State); i >= 0 {
		return i
	}
	return len(likely)
}

// above explains a stopped node by the state of its supervisor.
func (w *why) above(n *supervisor.Node) {
	p := w.parent(n)
	if p == nil {
		return
	}
	if control.StateHealth(p.State) == control.Healthy {
		w.addf("Its supervisor %s is %s: this node exited or was stopped, and stays down until you run `magne-actors restart %s`.", p.ID, p.State, n.ID)
		return
	}
	w.node(p)
}

// explainIfUnhealthy explains n if it is not healthy.
func (w *why) explainIfUnhealthy(n *supervisor.Node) {
	if n != nil && control.NodeHealth(n) != control.Healthy {
		w.node(n)
	}
}

// router returns the router of a worker's pool: the router child of the nearest ancestor that has
// one.
func (w *why) router(n *supervisor.Node) *supervisor.Node {
	for p := w.parent(n); p != nil && p.Kind != treenode.Root; p = w.parent(p) {
		for _, c := range p.Children {
			if c.Kind == treenode.Router {
				return c
			}
		}
	}
	return nil
}

func (w *why) parent(n *supervisor.Node) *supervisor.Node {
	for _, p := range treequery.Flat(w.root) {
		if slices.Contains(p.Children, n) {
			return p
		}
	}
	return nil
}

// lasting returns how long the node has been in its state, such as " for 5.0s", or "" if that is
// unknown.
func (w *why) lasting(n *supervisor.Node) string {
	if n.Since == nil {
		return ""
	}
	if c := n.Consumer; c != nil && c.State == n.State && !c.Since.IsZero() { // the Since of a working router is its uptime
		return " for " + display.Since(&c.Since, w.now)
	}
	return " for " + display.Since(n.Since, w.now)
}
