package pidbox

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/program/appconfig"
	"github.com/magne-actors/magne-actors/supervisor"
)

// System is the part of actors.System that a Node uses.
type System interface {
	Taken() []actors.Taken
	Tree() *supervisor.Node
	Stats() []actors.PoolStats
	Terminate(ctx context.Context, id, signal string) (int, error)
	Kill(id string) error
	Recycle(ctx context.Context, id string) error
	Scale(ctx context.Context, pool string, workers int) error
	Pause(ctx context.Context, pool string) error
	Resume(ctx context.Context, pool string) error
}

// Node presents all pools of one application to Celery's tools as one worker.
type Node struct {
	App       *appconfig.App
	System    System    // must be set before the node is used
	Companion Companion // nil if the application needs no sidecar process
	Stop      func()    // starts a graceful shutdown; nil in a replica, which cannot stop on its own
	Log       *slog.Logger

	own           sync.Map // the names of the application's pools
	began         time.Time
	clock         atomic.Int64 // the Lamport clock of Celery's protocol
	rates         actors.RateLimits
	revoked       revoked
	stamps        revoked // the revoked stamps, each as NAME=VALUE
	file          revokedFile
	session       atomic.Pointer[broker.Session] // nil while disconnected
	events        atomic.Bool                    // whether task events are enabled
	outage        atomic.Pointer[outage]         // nil while connected, and until the first attempt has failed
	beats         chan struct{}                  // requests an immediate heartbeat
	pendingEvents chan object                    // events for tasks with an ETA; decoding goroutines send, Serve receives

	mu        sync.Mutex
	total     map[string]int64 // the number of started tasks, by task name
	scheduled map[string]scheduled
	announced map[string]map[string]any // the headers of waiting tasks whose task-received event was sent, by task id
	started   map[string]bool           // the ids of the tasks that went to a worker since the last heartbeat
	limits    map[string][2]any         // the hard and soft time limits set by remote control, by task name
	rateTexts map[string]string         // the rate limits set by remote control, by task name
}

// New returns the Node for an application.
func New(app *appconfig.App, log *slog.Logger) *Node {
	n := &Node{
		App: app, Log: log, began: time.Now(), beats: make(chan struct{}, 1), pendingEvents: make(chan object, maxPendingEvents),
		total: map[string]int64{}, scheduled: map[string]scheduled{}, limits: map[string][2]any{}, rateTexts: map[string]string{},
		announced: map[string]map[string]any{}, started: map[string]bool{},
	}
	n.events.Store(app.Remote.Events)
	for _, set := range []*revoked{&n.revoked, &n.stamps} {
		set.most = app.Remote.RevokesMax
		set.keep = seconds(app.Remote.RevokeExpires)
	}
	n.rates.Name = n.limitedName
	for name, rate := range app.Remote.RateLimits {
		n.rates.Set(name, rate)
	}
	return n
}

func seconds(n float64) time.Duration { return time.Duration(n * float64(time.Second)) }

// Name returns the node's name, such as celery@host.
func (n *Node) Name() string { return n.App.Remote.Node }

// handler wraps a Node to hold the methods that handle remote control commands.
type handler struct{ *Node }

type (
	method func(n handler, ctx context.Context, r *request) any
	object = map[string]any
)

func ok(text string) any { return object{"ok": text} }

func failed(format string, args ...any) any { return object{"error": fmt.Sprintf(format, args...)} }

// methods maps the names of Celery's commands, including older aliases, to their handlers.
func methods() map[string]method {
	return map[string]method{
		"ping":                      func(handler, context.Context, *request) any { return ok("pong") },
		"clock":                     func(n handler, _ context.Context, _ *request) any { return object{"clock": n.clock.Load()} },
		"report":                    func(n handler, _ context.Context, _ *request) any { return object{"ok": n.App.Remote.Report} },
		"conf":                      handler.conf,
		"dump_conf":                 handler.conf,
		"stats":                     handler.stats,
		"active":                    handler.active,
		"dump_active":               handler.active,
		"reserved":                  handler.reserved,
		"dump_reserved":             handler.reserved,
		"scheduled":                 handler.listScheduled,
		"dump_schedule":             handler.listScheduled,
		"query_task":                handler.queryTask,
		"registered":                handler.registered,
		"dump_tasks":                handler.registered,
		"active_queues":             handler.activeQueues,
		"revoked":                   func(n handler, _ context.Context, _ *request) any { return n.revoked.all(time.Now()) },
		"dump_revoked":              func(n handler, _ context.Context, _ *request) any { return n.revoked.all(time.Now()) },
		"revoke":                    handler.revoke,
		"enable_events":             handler.enableEvents,
		"disable_events":            handler.disableEvents,
		"heartbeat":                 handler.heartbeat,
		"pool_grow":                 handler.grow,
		"pool_shrink":               handler.shrink,
		"autoscale":                 handler.autoscale,
		"add_consumer":              handler.addConsumer,
		"cancel_consumer":           handler.cancelConsumer,
		"time_limit":                handler.timeLimit,
		"rate_limit":                handler.rateLimit,
		"shutdown":                  handler.shutdown,
		"terminate":                 handler.revoke,
		"hello":                     handler.hello,
		"pool_restart":              handler.restart,
		"revoke_by_stamped_headers": handler.revokeByStamps,
	}
}

// answer runs the command in a request and returns its reply.
func (n *Node) answer(ctx context.Context, r *request) any {
	do := methods()[r.Method]
	if slices.Contains(n.App.Remote.Commands, r.Method) {
		do = handler.command
	}
	if do == nil {
		return failed("magne-actors has no remote control command %q", r.Method)
	}
	return do(handler{n}, ctx, r)
}

func (n handler) conf(_ context.Context, r *request) any {
	if r.truth("with_defaults") {
		return n.App.Remote.AllConf
	}
	return n.App.Remote.Conf
}

// stats replies to `celery inspect stats`.
func (n handler) stats(context.Context, *request) any {
	n.mu.Lock()
	total := maps.Clone(n.total)
	n.mu.Unlock()
	var size, high int64
	for _, s := range n.pools() {
		size = size + s.Size
		high = high + s.High
	}
	processes := []int{}
	for _, pid := range n.processes() {
		processes = append(processes, pid)
	}
	if n.App.Concurrent() { // Celery counts threads and greenlets
		size = 0
		for _, w := range n.workers() {
			size += *cmp.Or(w.MailboxSize, new(int64))
		}
	}
	return object{
		"total": total, "pid": os.Getpid(), "clock": fmt.Sprint(n.clock.Load()), "uptime": int(time.Since(n.began).Seconds()) + 1,
		"prefetch_count": high,
		"pool": object{
			"implementation": "magne-actors", "max-concurrency": size, "processes": processes,
			"max-tasks-per-child": orNA(n.App.MaxTasks), "put-guarded-by-semaphore": false, "timeouts": []int{0, 0}, "writes": "N/A",
		},
		"broker": object{"transport": "amqp"},
		"rusage": "N/A",
	}
}

func orNA(n int) any {
	if n == 0 {
		return "N/A"
	}
	return n
}

// pools returns the stats of the application's pools.
func (n *Node) pools() []actors.PoolStats {
	var ours []actors.PoolStats
	for _, s := range n.System.Stats() {
		if n.has(s.Pool) {
			ours = append(ours, s)
		}
	}
	return ours
}

// processes returns the PIDs of the application's worker processes, by their ids in the supervision
// tree.
func (n *Node) processes() map[string]int {
	found := map[string]int{}
	for _, w := range n.workers() {
		found[w.ID] = *w.PID
	}
	return found
}

// workers returns the nodes of the application's worker processes.
func (n *Node) workers() (found []*supervisor.Node) {
	var walk func(*supervisor.Node)
	walk = func(s *supervisor.Node) {
		if s.PID != nil && len(s.Children) == 0 && n.has(poolOf(s.ID)) {
			found = append(found, s)
		}
		for _, c := range s.Children {
			walk(c)
		}
	}
	if root := n.System.Tree(); root != nil {
		walk(root)
	}
	return found
}

// Number adds a replica's number to the node name, so that each replica has its own name.
func (n *Node) Number(copy int) {
	name, host, _ := strings.Cut(n.App.Remote.Node, "@")
	n.App.Remote.Node = fmt.Sprintf("%s-%d@%s", name, copy, host)
}
