package supervisor

import (
	"errors"
	"fmt"
	"time"
)

// Node is a snapshot of one node in the supervision tree. `magne-actors tree -o json` prints its JSON
// form. Fields that do not apply to the node's kind are omitted.
type Node struct {
	ID        string     `json:"id"`
	Kind      string     `json:"kind"`
	State     string     `json:"state"`
	Detail    string     `json:"detail,omitempty"` // short text for display, whose wording may change; draw conclusions from the other fields
	Queued    *int64     `json:"queued,omitempty"`
	Running   *int64     `json:"running,omitempty"`
	InFlight  *int64     `json:"in_flight,omitempty"`
	Peak      *int64     `json:"peak,omitempty"` // the largest in_flight since the router started
	High      *int64     `json:"high,omitempty"`
	Low       *int64     `json:"low,omitempty"`
	Paused    *bool      `json:"paused,omitempty"`
	Pauses    *int64     `json:"pauses,omitempty"`
	Settled   *int64     `json:"settled,omitempty"`
	Dead      *int64     `json:"dead_lettered,omitempty"` // how many of Settled, and of their child jobs, became dead letters
	Abandoned *int64     `json:"abandoned,omitempty"`
	Mailbox   *int64     `json:"mailbox,omitempty"`    // messages waiting in the actor's mailbox
	Handled   *int64     `json:"handled,omitempty"`    // messages that the actor has handled
	BusySince *time.Time `json:"busy_since,omitempty"` // when the actor began to handle its current message
	Failures  *int64     `json:"failures,omitempty"`   // exits with an error
	Restarts  *int64     `json:"restarts,omitempty"`
	Since     *time.Time `json:"since,omitempty"`
	Until     *time.Time `json:"backoff_until,omitempty"` // the next restart; for a parked supervisor, its next or current retry
	LastError string     `json:"last_error,omitempty"`
	Stack     string     `json:"stack,omitempty"` // stack trace of the panic in LastError; set only by System.Inspect
	PID       *int       `json:"pid,omitempty"`
	Window    *Window    `json:"window,omitempty"`

	// LocalRestarts is how many of Restarts are crashes that the child has handled without its
	// supervisor, such as a panic in a task or a worker process that its slot has replaced.
	LocalRestarts int64 `json:"local_restarts,omitempty"`

	Parked  bool     `json:"parked,omitempty"`  // a supervisor has exceeded its restart limit and stopped its children
	Workers *Workers `json:"workers,omitempty"` // set for the supervisor of a pool's workers while it is up

	// These fields are set for the node that owns the broker connection.
	Address   string `json:"address,omitempty"`    // the address of the broker, while it is connected
	Blocked   string `json:"blocked,omitempty"`    // the broker's reason for blocking publishers
	TLSFailed bool   `json:"tls_failed,omitempty"` // it cannot connect because of a certificate or the TLS settings

	// These fields say why a router must not consume.
	HeldBy     string `json:"held_by,omitempty"`     // "operator", "fleet", "parked" or "no_workers"
	FleetPause string `json:"fleet_pause,omitempty"` // for "fleet": who paused the pool, until when and why

	// CrashSignal is set for a router if its pool's last crash was caused by a signal; see process.Crash.
	CrashSignal string `json:"crash_signal,omitempty"`

	// These fields are set for the workers of a pool, and count jobs. Mailbox counts actor messages.
	MailboxFill *int64 `json:"mailbox_fill,omitempty"` // jobs assigned to the worker, waiting or running
	MailboxSize *int64 `json:"mailbox_size,omitempty"` // the most jobs that the router assigns to the worker at a time

	Shares  string `json:"shares,omitempty"`  // for a worker without its own process, the supervisor of the shared ones
	Oneshot bool   `json:"oneshot,omitempty"` // the worker starts a new process for each job
	Scaling bool   `json:"scaling,omitempty"` // the worker is being added or removed, which is healthy

	StopsFirst bool `json:"stops_first,omitempty"` // the slot's process exits before its replacement starts

	Queue      *Queue      `json:"queue,omitempty"`      // set for a router
	Consumer   *Consumer   `json:"consumer,omitempty"`   // set for a router
	Quarantine *Quarantine `json:"quarantine,omitempty"` // set for a router or a worker process slot
	Throttle   *Throttle   `json:"throttle,omitempty"`   // set for a router
	Policies   []Setting   `json:"policies,omitempty"`   // set for a router, only by System.Inspect

	// Backlog is set for a router. It counts the jobs of all instances that wait in the job store, by limit.
	Backlog map[string]int64 `json:"backlog,omitempty"`
	// Holds is set for a router whose throttles have held keys.
	Holds []Holds `json:"holds,omitempty"`

	// These fields describe the worker process of a slot and its predecessors. RSS and CPU are the
	// totals of its Processes. On the root node, they are those of the program itself.
	Processes   int           `json:"processes,omitempty"` // including those that are starting or draining
	Overdue     Overdue       `json:"overdue,omitzero"`
	Task        string        `json:"task,omitempty"` // id of the longest-running task
	TaskName    string        `json:"task_name,omitempty"`
	Progress    string        `json:"progress,omitempty"` // what that task has reported, such as "40% page 2 of 5"
	TaskSince   *time.Time    `json:"task_since,omitempty"`
	RSS         int64         `json:"rss_bytes,omitempty"`
	CPU         float64       `json:"cpu_percent,omitempty"` // 100 is one CPU
	TasksDone   *int64        `json:"tasks_done,omitempty"`
	TasksFailed *int64        `json:"tasks_failed,omitempty"`
	Generation  int64         `json:"generation,omitempty"`    // number of processes started so far
	LogDropped  int64         `json:"log_dropped,omitempty"`   // log lines and frames of the current process that logs.rate dropped
	Step        string        `json:"step,omitempty"`          // the last startup step that the process reported
	LastExit    string        `json:"last_exit,omitempty"`     // one-line summary of the last exit
	LastExitWhy string        `json:"last_exit_why,omitempty"` // its cause, as in ProcessExit.Why
	Exits       []ProcessExit `json:"exits,omitempty"`         // recent exits, newest first; set only by System.Inspect

	Spool  *Spool  `json:"spool,omitempty"`  // set on the node that owns the broker connection
	Outbox *Outbox `json:"outbox,omitempty"` // set for the relay of an outbox

	Warnings []Warning `json:"warnings,omitempty"`

	Children []*Node `json:"children"`

	// InDetail is set by System.Inspect. It tells Child.Inspect to add details that would be too long
	// for a view of the whole tree.
	InDetail bool `json:"-"`
}

// Overdue describes the jobs of a slot that keep running after their hard timeout or cancellation,
// because their process has other jobs to finish.
type Overdue struct {
	Count    int       `json:"count"`
	Task     string    `json:"task"` // id of the job that has been overdue the longest
	TaskName string    `json:"task_name"`
	Since    time.Time `json:"since"` // when that job became overdue
}

// Workers counts the workers of a pool.
type Workers struct {
	Up   int `json:"up"`
	Size int `json:"size"`          // how many it should have now
	Min  int `json:"min,omitempty"` // with autoscaling, the limits of Size
	Max  int `json:"max,omitempty"`
}

// Queue counts the jobs that wait for a worker of a pool.
type Queue struct {
	Name       string `json:"name"`
	Dead       string `json:"dead,omitempty"`     // the name of its dead-letter queue
	Messages   *int   `json:"messages,omitempty"` // ready on the broker, for all consumers of the queue; nil if unknown
	Prefetched int64  `json:"prefetched"`         // Node.Queued without the jobs that are also in Node.Backlog
}

// Consumer is the state of a router's consumer, with the evidence needed to tell a working consumer
// from one that is subscribed but receives nothing.
type Consumer struct {
	State string    `json:"state"` // one of the states listed in docs/reference/health.md
	Since time.Time `json:"since"`
	Tag   string    `json:"tag,omitempty"` // consumer tag, as shown by the broker's tools

	LastDelivery time.Time `json:"last_delivery,omitzero"`
	LastProbe    time.Time `json:"last_probe,omitzero"` // when the broker was last asked for the queue's length
	Probe        string    `json:"probe,omitempty"`     // the broker's reply to that probe
	Starved      bool      `json:"starved,omitempty"`   // messages are waiting and the pool has room, but none is delivered
	Unready      string    `json:"unready,omitempty"`   // why this pool makes the instance not ready

	Old      int64     `json:"old,omitempty"`            // deliveries that have been unsettled for half of the broker's ack timeout
	Oldest   time.Time `json:"oldest_delivery,omitzero"` // when the oldest of those was delivered
	Isolated int64     `json:"isolated,omitempty"`       // consumers that are kept open only to hold such deliveries

	Cause   string    `json:"cause,omitempty"` // why it is not consuming
	Fault   string    `json:"fault,omitempty"` // Cause as a single word; see broker.Fault
	Code    int       `json:"code,omitempty"`  // AMQP's reply code
	NextTry time.Time `json:"next_try,omitzero"`
	Tries   int       `json:"tries,omitempty"` // failed attempts since it was last consuming
}

// Throttle is one pool's view of a rate or concurrency limit that all instances share.
type Throttle struct {
	Name    string  `json:"name"`
	Rate    float64 `json:"rate,omitempty"`    // task starts per second
	Burst   int     `json:"burst,omitempty"`   // task starts allowed in a burst
	Running int     `json:"running,omitempty"` // tasks allowed to run concurrently
	Per     string  `json:"per,omitempty"`     // if set, the limit applies separately to each value of this key

	// This pool's share of Burst and of Running. With Per, they are the sums over all values of the
	// key.
	BurstParts   int `json:"burst_parts"`
	RunningParts int `json:"running_parts"`

	Waiting int64  `json:"waiting"`           // tasks that the limit holds back although a worker is free
	Problem string `json:"problem,omitempty"` // why fewer tasks are starting than the limit allows

	// NextStart is the earliest time at which the rate limit lets a waiting task start. It is zero
	// if no task waits for the rate limit, or if the time is not known.
	NextStart time.Time `json:"next_start,omitzero"`
}

// Holds describes the keys of a throttle for which no job starts.
type Holds struct {
	Throttle string `json:"throttle"`
	// RateLimited is true if an API has refused their jobs. Otherwise an application or an operator holds them.
	RateLimited bool      `json:"rate_limited,omitempty"`
	Count       int       `json:"count"`
	FirstEnd    time.Time `json:"first_end"`
	// Keys has the first few. It is empty if bodies are hidden, and lacks those that only another pool has seen refused.
	Keys []string `json:"keys,omitempty"`
}

// Setting is one effective setting of a task's policy.
type Setting struct {
	Task  string `json:"task"` // * for the pool's retry policy, which applies where a task has no setting
	Key   string `json:"key"`  // such as retry.max_attempts or rate_limit
	Value string `json:"value"`
	From  string `json:"from"` // pool, code, configuration, or fleet for another instance's definition
}

// Quarantine describes the handling of suspects. A suspect is a job that was running when a worker
// process died. Suspects run again in smaller and smaller groups, until the cause runs alone.
type Quarantine struct {
	// For a router: the number of suspects that are waiting, and of processes that run suspects.
	Waiting int64 `json:"waiting,omitempty"`
	Running int64 `json:"running,omitempty"`

	// For a worker process slot: Kept means that the slot is reserved for a suspect and gets no other
	// tasks. If Lost is set, the slot is running the suspect (Node.Task), and Lost is how many
	// processes have died while running it. Otherwise the slot is still finishing its other tasks.
	Kept  bool       `json:"kept,omitempty"`
	Lost  int        `json:"lost,omitempty"`
	Since *time.Time `json:"since,omitempty"`
	// Group is the most suspects that the slot runs together, or 0 if it runs one alone.
	Group int `json:"group,omitempty"`
}

// Spool describes the messages that are stored on disk because the broker is unreachable or rejects
// publishes.
type Spool struct {
	Messages  int        `json:"messages"` // this process's messages that the broker has not confirmed yet
	Held      int        `json:"held,omitempty"`
	Retrying  int        `json:"retrying,omitempty"` // messages that the broker has rejected or returned
	Oldest    *time.Time `json:"oldest,omitempty"`
	Bytes     int64      `json:"bytes"` // size on disk, for all processes that share the spool
	MaxBytes  int64      `json:"max_bytes"`
	Published int64      `json:"published"` // messages published since the process started
	Refused   int64      `json:"refused,omitempty"`
	Damaged   int64      `json:"damaged_bytes,omitempty"`
	LastError string     `json:"last_error,omitempty"`
}

// Outbox describes the table of a transactional outbox and its relay.
type Outbox struct {
	Name      string `json:"name"`
	Published int64  `json:"published"` // rows that this relay has published since it started
	// Readable is false while the database cannot be used. The fields below are then zero.
	Readable bool      `json:"readable"`
	Rows     int64     `json:"rows"`
	Failed   int64     `json:"failed"`          // rows that have an error
	Oldest   time.Time `json:"oldest,omitzero"` // when the oldest row was inserted
}

// ProcessExit describes how a worker process ended.
type ProcessExit struct {
	Time   time.Time     `json:"time"`
	PID    int           `json:"pid,omitempty"` // absent if it could not be started
	Text   string        `json:"text"`          // such as "exit status 1 after 41ms"
	Why    string        `json:"why,omitempty"` // cause, as in process.LostError; absent if the exit was requested
	Error  string        `json:"error,omitempty"`
	Code   int           `json:"code"` // -1 if a signal ended it
	Signal string        `json:"signal,omitempty"`
	Core   bool          `json:"core,omitempty"`  // there is a core dump
	Swept  int           `json:"swept,omitempty"` // processes that it left behind, and that were killed
	Task   string        `json:"task,omitempty"`  // the task that it was running
	For    time.Duration `json:"task_ns,omitempty"`
	Step   string        `json:"step,omitempty"`  // its last startup step, if it never became ready
	Wchan  string        `json:"wchan,omitempty"` // the kernel function in which it hung
	MaxRSS int64         `json:"max_rss_bytes,omitempty"`
	User   time.Duration `json:"user_ns"`
	System time.Duration `json:"system_ns"`
	Log    []string      `json:"log,omitempty"` // its last lines of output
}

// Window shows how close a supervisor is to giving up. Restarts is the number of restarts in the last
// Period, and Intensity is the number allowed.
type Window struct {
	Restarts  int64         `json:"restarts"`
	Intensity int64         `json:"intensity"`
	Period    time.Duration `json:"period_ns"`
}

// Snapshot returns the current state of the tree, or nil before Run. It reads only atomic variables,
// so it works even while all actors are blocked. The nodes are read one after another, so they may
// reflect slightly different moments.
func (s *System) Snapshot() *Node {
	root := s.root.Load()
	if root == nil {
		return nil
	}
	return root.snapshot(time.Now(), false)
}

// Inspect returns a snapshot of the subtree at the given id, with details such as stack traces. It
// returns nil if there is no such node.
func (s *System) Inspect(id string) *Node {
	root := s.root.Load()
	if root == nil {
		return nil
	}
	n := root.tree.find(id)
	if n == nil {
		return nil
	}
	return n.snapshot(time.Now(), true)
}

// gauges holds the values that the pointer fields of a Node point to.
type gauges struct {
	mailbox, restarts, handled, failures, abandoned int64
	since                                           time.Time
}

// snapshot returns the Node for n and its subtree. It reads only atomic variables, and so must
// Child.Inspect.
func (n *node) snapshot(now time.Time, stacks bool) *Node {
	word := n.word.Load()
	state := state(word & 0xff)
	o := n.children.Load()
	s := &Node{ID: n.id, Kind: n.kind, State: state.String(), Children: make([]*Node, len(o.kids)), InDetail: stacks}
	g := &gauges{restarts: max(int64(word>>8)-1, 0), failures: n.failures.Load(), abandoned: n.abandoned.Load()}
	s.Restarts = &g.restarts
	s.Handled = &g.handled
	for _, l := range o.removed {
		g.abandoned += l.abandoned.Load()
	}
	if g.abandoned > 0 {
		s.Abandoned = &g.abandoned
	}
	if g.failures > 0 {
		s.Failures = &g.failures
	}
	if ns := n.since.Load(); ns != 0 {
		g.since = time.Unix(0, ns)
		s.Since = &g.since
	}
	if ns := n.until.Load(); ns != 0 && state == stateBackoff {
		s.Until = new(time.Unix(0, ns))
	}
	n.readMailbox(s, g)
	n.readSupervisor(s, now)
	n.readFailure(s, stacks)
	n.inspect(s)
	for i, c := range o.kids {
		s.Children[i] = c.snapshot(now, stacks)
	}
	return s
}

func (n *node) readMailbox(s *Node, g *gauges) {
	box := n.box.Load()
	if box == nil {
		return
	}
	g.mailbox = int64(box.UserMessageCount())
	g.handled = box.total()
	s.Mailbox = &g.mailbox
	if since, busy := box.busySince(); busy {
		s.BusySince = new(since)
	}
}

func (n *node) readSupervisor(s *Node, now time.Time) {
	if n.spec.Supervisor == nil {
		return
	}
	s.Detail = n.spec.Supervisor.Strategy.String()
	s.Parked = n.parked.Load()
	if s.Parked {
		s.Detail = "parked"
		if s.State == stateUp.String() { // with ParkAndRetry, the actor keeps running
			s.State = stateFailed.String()
			s.Until = new(time.Unix(0, n.until.Load()))
		}
	}
	spec := n.spec.Supervisor.withDefaults()
	s.Window = &Window{Intensity: int64(spec.Intensity), Period: spec.Period}
	if r := n.restarts.Load(); r != nil {
		s.Window.Restarts = r.count(now, spec.Period)
	}
}

func (n *node) readFailure(s *Node, stacks bool) {
	f := n.failure.Load()
	if f == nil {
		return
	}
	s.LastError = f.line
	if p, ok := errors.AsType[*PanicError](f.err); ok && stacks {
		s.Stack = string(p.Stack)
	}
}

// inspect calls Child.Inspect. It recovers from a panic there, which would otherwise crash the caller
// of Snapshot.
func (n *node) inspect(s *Node) {
	if n.spec.Inspect == nil {
		return
	}
	defer func() {
		if v := recover(); v != nil {
			s.LastError = firstLine(fmt.Sprintf("inspect: panic: %v", v))
		}
	}()
	n.spec.Inspect(s)
}
