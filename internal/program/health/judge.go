package health

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/probe"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
)

const (
	// stallTime is how long a pool with free capacity may receive nothing while messages wait, before
	// it counts as stalled.
	stallTime = 2 * time.Second
	// stallAnswers is how many probes must have found waiting messages during stallTime. Fewer might
	// only have caught different messages in passing.
	stallAnswers = 3
	// stallGap is the longest gap between two probes that still counts as continuous observation.
	stallGap = time.Minute
	// confirmTime is how long a full pool in which nothing runs may wait for the broker to confirm a
	// retry, dead letter or reply. The runtime replaces a channel that confirms nothing after 30 s.
	confirmTime = 10 * time.Second
	// noConsumerTime is how long a pool whose queue seems empty stays ready without a consumer after
	// an error. The broker also reports a quorum queue without a leader as empty.
	noConsumerTime = 15 * time.Second
	// oldAnswer is the age after which the result of a probe is ignored.
	oldAnswer = 30 * time.Second
	// resubscribeTime is how long a working pool may be without a consumer while it replaces one,
	// as it does to change its prefetch.
	resubscribeTime = 2 * time.Second
)

// Input is the state of an instance from which the Judge makes a Report.
type Input struct {
	Now    time.Time
	Tree   *supervisor.Node // nil until the supervision tree has started
	Pools  []actors.PoolStats
	Answer Answer       // the latest queue lengths
	Probe  probe.Result // whether the broker confirms publishes and returns delayed messages

	// Overdue is actors.System.Overdue. If it is nil, no task counts as hanging.
	Overdue func(pool string, limit time.Duration) (count int, oldest actors.Task)
	// AliveUntil is actors.System.AliveUntil. If it is nil, no task shows signs of life.
	AliveUntil func(pool string) time.Time
}

// Judge makes readiness reports. It keeps an hour of history for each pool, so inputs must arrive in
// time order. The zero value is ready to use, and it is safe for concurrent use.
type Judge struct {
	// StuckAfter is the minimum time without a finished task before a pool counts as hung. 0 disables
	// the check.
	StuckAfter time.Duration
	// NoFile means that the instance runs a Celery or Dramatiq application without a configuration
	// file, so remedies must not refer to one.
	NoFile bool
	// Library means that the instance is a Go program, so remedies name its options.
	Library bool

	mu    sync.Mutex
	pools map[string]*history
}

// stall tracks a period in which a pool receives no deliveries although it should.
type stall struct {
	delivered int64     // the pool's delivery count at the start of the period
	since     time.Time // the time of the first probe in the period
	last      time.Time // the time of the latest probe
	answers   int
}

// Judge reports whether the instance is ready. It does not block.
func (j *Judge) Judge(in Input) Report {
	j.mu.Lock()
	defer j.mu.Unlock()
	nodes := index(in.Tree)
	r := Report{Pools: []Pool{}, Work: control.Work{Pools: []control.PoolWork{}, Troubles: aboutTree(in.Tree, nodes)}}
	r.Reasons = append([]string{}, r.Work.Troubles...)
	if b := nodes["broker"]; b != nil && b.State == treenode.Connected {
		r.Work.Connected = *cmp.Or(b.Since, &in.Now)
	}
	switch age := in.Now.Sub(in.Answer.At); {
	case in.Answer.Err != nil:
		r.Unasked = fmt.Sprintf("cannot get the queue lengths from the broker: %v", in.Answer.Err)
	case in.Answer.At.IsZero():
		r.Unasked = "the queue lengths have not been fetched from the broker yet"
	case age > oldAnswer:
		r.Unasked = fmt.Sprintf("the queue lengths were last fetched from the broker %v ago", age.Round(time.Second))
		in.Answer.Queues = nil
	default:
		r.Work.Asked = in.Answer.At
	}
	r.Found = aboutProbe(&in.Probe, in.Answer.Err, r.Work.Connected)
	next := make(map[string]*history, len(in.Pools))
	for i := range in.Pools {
		s := &in.Pools[i]
		next[s.Pool] = cmp.Or(j.pools[s.Pool], new(history))
		j.pool(&r, &in, s, next[s.Pool], nodes)
	}
	r.Work.Warnings = slices.Clone(r.Found)
	if in.Tree != nil {
		for _, n := range in.Tree.Children { // skip the root, which holds the warnings of an earlier report
			r.Work.Warnings = append(r.Work.Warnings, supervisor.Warnings(n)...)
		}
	}
	j.pools = next
	r.Ready = len(r.Reasons) == 0
	return r
}

// pool adds one pool to its history and to the report.
func (j *Judge) pool(r *Report, in *Input, s *actors.PoolStats, h *history, nodes map[string]*supervisor.Node) {
	q, known := in.Answer.queue(s.Queue)
	if readsStream(nodes["router:"+s.Pool]) { // the broker counts the messages that have been read, and no consumer
		q = Queue{}
		known = false
	}
	h.stall = h.stall.step(s, q, known, in.Answer.At)
	h.note(s, int64(q.Ready), storedAndReady(s, nodes["router:"+s.Pool]), in.Now)
	v := view{queue: q, known: known, at: in.Answer.At, stall: h.stall, now: in.Now, hung: h.hung(s, j.StuckAfter, in.AliveUntil), offline: r.Work.Connected.IsZero()}
	if b := nodes["broker"]; b != nil && v.offline {
		v.brokerError = b.LastError
		v.tlsFailed = b.TLSFailed
	}
	v.resubscribing = s.Delivered > 0 && s.Workers > 0 && !v.offline && s.Liveness.Cause == "" && in.Now.Sub(s.Liveness.Since) < resubscribeTime
	v.noWorkersLeft = hasNoWorkersLeft(s, nodes["pool:"+s.Pool])
	v.starting = isStarting(nodes["pool:"+s.Pool])
	p := aboutPool(s, nodes["router:"+s.Pool], v)
	w := figures(&p, s, h, &in.Answer)
	f := facts{stats: s, work: &w, history: h, state: p.State, now: in.Now, stuckAfter: j.StuckAfter, noFile: j.NoFile, brokerError: v.brokerError}
	f.tlsFailed = v.tlsFailed
	f.noWorkersLeft = v.noWorkersLeft
	f.library = j.Library
	if router := nodes["router:"+s.Pool]; router != nil {
		f.crashSignal = router.CrashSignal
	}
	if in.Overdue != nil && j.StuckAfter > 0 && s.Running+s.Abandoned > 0 {
		var n int
		n, f.oldest = in.Overdue(s.Pool, h.overdueAfter(s, j.StuckAfter))
		w.Overdue = int64(n)
	}
	f.timedOut = findTimedOut(nodes[s.Pool], in.Now)
	w.Overdue = max(w.Overdue, int64(f.timedOut.Count))
	var lastError string
	f.failureText, lastError = f.failure()
	v.failure = f.failureText
	w.LastError = cmp.Or(lastError, w.LastError)
	w.Condition, w.StopsAt, w.Sentence = condition(&p, s, &w, v)
	h.stuck = trueSince(w.Condition == control.Stuck, h.stuck, in.Now)
	r.Found = append(r.Found, f.warnings()...)
	h.failing = f.failureText != ""
	p.Condition = w.Condition
	p.Sentence = w.Sentence
	if !p.Ready {
		r.Reasons = append(r.Reasons, "pool "+p.Pool+" "+p.Text)
	}
	r.Pools = append(r.Pools, p)
	r.Work.Pools = append(r.Work.Pools, w)
}

func readsStream(router *supervisor.Node) bool {
	return router != nil && slices.ContainsFunc(router.Warnings, func(w supervisor.Warning) bool { return w.Kind == warning.QueueIsStream })
}

// hasNoWorkersLeft reports whether all workers have ended for good, and autoscaling does not replace them. workers
// is the node of their supervisor, which still has a worker that waits for its restart.
func hasNoWorkersLeft(s *actors.PoolStats, workers *supervisor.Node) bool {
	isEmpty := workers != nil && workers.State == treenode.Up && len(workers.Children) == 0
	growsWithTheNextJob := s.Size < s.MaxSize && s.Consuming && s.Queued == 0
	return isEmpty && s.Workers == 0 && s.Size > 0 && !growsWithTheNextJob
}

// isStarting reports whether a worker process is loading or must exit before its replacement loads, and none has
// failed to start. Its start timeout limits how long that lasts. workers is the node of their supervisor, or nil.
func isStarting(workers *supervisor.Node) (starting bool) {
	if workers == nil {
		return false
	}
	for _, n := range workers.Children {
		if n.LastExitWhy == process.WhyStart || n.State == treenode.Backoff {
			return false
		}
		isLeaving := n.StopsFirst && n.State == treenode.Up
		starting = starting || n.Kind == treenode.Slot && (n.State == treenode.Starting || isLeaving)
	}
	return starting
}

// index maps the id of each node in a tree to the node.
func index(n *supervisor.Node) map[string]*supervisor.Node {
	all := map[string]*supervisor.Node{}
	var walk func(*supervisor.Node)
	walk = func(n *supervisor.Node) {
		all[n.ID] = n
		for _, c := range n.Children {
			walk(c)
		}
	}
	if n != nil {
		walk(n)
	}
	return all
}

// aboutTree returns the problems that affect the whole instance.
func aboutTree(root *supervisor.Node, nodes map[string]*supervisor.Node) []string {
	if root == nil {
		return []string{"the supervision tree has not started yet"}
	}
	var reasons []string
	if root.State != treenode.Up {
		reasons = append(reasons, "the root of the supervision tree is "+root.State)
	}
	if b := nodes["broker"]; b != nil && b.State != treenode.Connected {
		reasons = append(reasons, because("there is no connection to the broker, its state is "+b.State, b.LastError))
	}
	return append(reasons, AboutBroker(root)...)
}

// Blocked is the state of the embedded broker's node while that broker blocks publishers.
const Blocked = "blocked"

// AboutBroker returns the problems of the embedded broker, if the root has one as a child.
func AboutBroker(root *supervisor.Node) (reasons []string) {
	if root == nil {
		return nil
	}
	for _, n := range root.Children {
		if n.Kind == treenode.Broker && n.State == Blocked {
			reasons = append(reasons, because("the embedded broker blocks publishers", n.LastError))
		}
	}
	return reasons
}

// step returns the stall after one more probe. It resets the stall if the pool has received a
// delivery, is full, or is consuming an empty queue. A single report of 0 messages and 0 consumers is
// not trusted: RabbitMQ also reports that for a quorum queue whose leader has not responded within
// 250 ms (rabbit_quorum_queue:stat/2).
func (s stall) step(p *actors.PoolStats, q Queue, known bool, at time.Time) stall {
	waits := known && q.Ready > 0 && !q.Shared
	// The broker does not list the pool's consumer, although it was asked after the subscription.
	gone := known && q.Ready == 0 && q.Consumers == 0 && !at.Before(p.Liveness.Since)
	switch {
	case waits && !p.Consuming && s.delivered == p.Delivered:
		return s // the pool is resubscribing, and it is too early to tell whether that helps
	case !waits && !gone, !p.Consuming, p.Paused, p.Suspended:
		return stall{}
	case p.Throttle != nil && p.Queued > 0: // a throttled pool's prefetch may be below its watermark
		return stall{}
	case s.answers == 0, s.delivered != p.Delivered, at.Sub(s.last) > stallGap:
		return stall{p.Delivered, at, at, 1}
	case at.After(s.last):
		s.last = at
		s.answers++
	}
	return s
}

func (s stall) stalled() bool { return s.answers >= stallAnswers && s.last.Sub(s.since) >= stallTime }

// view holds what is known about a pool besides its stats, mainly the latest probe of its queue.
type view struct {
	queue Queue
	known bool
	at    time.Time
	stall stall
	now   time.Time

	hung    time.Duration // see history.hung
	offline bool          // whether the broker connection is down

	brokerError string // why it is down
	tlsFailed   bool   // see supervisor.Node

	failure       string // how the tasks are failing, or ""
	resubscribing bool   // whether the pool had a consumer until a moment ago, and there was no error
	noWorkersLeft bool
	starting      bool // see isStarting
}

// unconfirmed returns how long a full pool with no running task has waited for the broker to confirm
// its retries, dead letters and replies, and whether that is too long.
func (v view) unconfirmed(s *actors.PoolStats) (time.Duration, bool) {
	if !s.Paused || s.Copies == 0 || s.Running > 0 || s.Queued > 0 || s.CopiesSince.IsZero() {
		return 0, false
	}
	waited := v.now.Sub(s.CopiesSince)
	return waited.Round(time.Second), waited >= confirmTime
}

// lacksConsumer reports whether an error has left the pool without a consumer for too long.
func (v view) lacksConsumer(lastError string, since time.Time) bool {
	return lastError != "" && !since.IsZero() && v.now.Sub(since) >= noConsumerTime
}

// aboutPool returns the readiness of one pool. router is the node of the pool's router, or nil.
func aboutPool(s *actors.PoolStats, router *supervisor.Node, v view) Pool {
	p := Pool{Pool: s.Pool, Queue: s.Queue}
	if v.known {
		p.Messages = &v.queue.Ready
	}
	state := ""
	lastError := ""
	since := time.Time{}
	if router != nil {
		state = router.State
		lastError = router.LastError
		if router.Since != nil {
			since = *router.Since
		}
	}
	if s.Consuming { // the tree was read at another moment, perhaps before the subscription
		since = s.Liveness.Since
	}
	p.State, p.Ready, p.Text = decide(s, v, state, lastError, since)
	p.Starved = v.stall.stalled()
	return p
}

// decide returns a pool's state, its readiness and an explanation. The order of the cases matters: a
// pool that was stopped on purpose must not be reported as stalled.
func decide(s *actors.PoolStats, v view, intake, lastError string, since time.Time) (state State, ready bool, text string) {
	waited, unconfirmed := v.unconfirmed(s)
	switch {
	case s.Parked && s.Recovers:
		return Parked, false, because("is parked after too many crashes and keeps trying to start a worker", lastError)
	case s.Parked:
		return Parked, false, because("is parked after too many crashes and waits for `magne-actors restart`", lastError)
	case s.Removing:
		return Draining, false, "is draining: it is being restarted or removed"
	case intake == "draining":
		return Draining, false, "is draining: the instance is shutting down"
	case s.Purging:
		return Suspended, true, "is paused until the purge of its queue has ended"
	case s.Suspended:
		return Suspended, true, "was paused by an operator; `magne-actors resume` resumes it"
	case v.noWorkersLeft:
		return Failed, false, "has no workers left: they have ended, and its restart setting does not replace them"
	case s.Liveness.Fault == actors.FaultStore:
		return Connecting, false, because("starts no jobs", s.Liveness.Cause)
	case intake == "failed":
		return Failed, false, because(fmt.Sprintf("cannot consume queue %q", s.Queue), lastError)
	case !s.Consuming && v.resubscribing:
		return Connecting, true, "is replacing its consumer"
	case !s.Consuming && v.known && v.queue.Ready == 0 && v.lacksConsumer(lastError, since):
		return Connecting, false, because(fmt.Sprintf("has had no consumer for %v, and whether its queue %q is empty is not certain", v.now.Sub(since).Round(time.Second), s.Queue), lastError)
	case !s.Consuming && v.known && v.queue.Ready == 0:
		return Connecting, true, because("has no consumer yet, and its queue is empty", lastError)
	case !s.Consuming && v.known:
		return Connecting, false, because(fmt.Sprintf("is not consuming although %s in queue %q", messagesWait(v.queue.Ready), s.Queue), lastError)
	case !s.Consuming:
		return Connecting, false, because(fmt.Sprintf("is not consuming, and the length of queue %q is unknown", s.Queue), lastError)
	case v.known && v.queue.Consumers == 0 && since.Before(v.at) && (v.queue.Ready > 0 || v.stall.stalled()):
		return Unknown, false, fmt.Sprintf("has subscribed, but the broker knows of no consumer of queue %q", s.Queue)
	case unconfirmed:
		return Unconfirmed, false, because(fmt.Sprintf("is full and runs nothing: %d of its %d in flight are retries, dead letters and replies of which the broker has confirmed none for %v", s.Copies, s.InFlight, waited), lastError)
	case v.hung > 0 && !v.stall.stalled():
		return Hung, false, "is stuck: nothing has finished for " + display.Span(v.hung)
	case s.Paused:
		return Paused, true, fmt.Sprintf("is full: %d in flight, high %d, resumes at %d", s.InFlight, s.High, s.Low)
	case v.stall.stalled():
		return Stalled, false, fmt.Sprintf("has received nothing for %v although %s in queue %q and only %d of %d %s in flight",
			v.stall.last.Sub(v.stall.since).Round(time.Second), messagesWait(v.queue.Ready), s.Queue, s.InFlight, s.High, display.Plural(s.InFlight, "is", "are"))
	case s.InFlight == 0 && v.known && v.queue.Ready == 0:
		return Idle, true, "is idle: its queue is empty"
	}
	return Consuming, true, fmt.Sprintf("is consuming, %d in flight", s.InFlight)
}

// because adds the last error to a sentence if there is one.
func because(sentence, lastError string) string {
	if lastError == "" {
		return sentence
	}
	return sentence + ": " + lastError
}
