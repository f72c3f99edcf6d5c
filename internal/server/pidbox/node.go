package pidbox

import (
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
	"github.com/magne-actors/magne-actors/internal/server/framework"
	"github.com/magne-actors/magne-actors/supervisor"
)

// System is what runs the tasks: an actors.System.
type System interface {
	Taken() []actors.Taken
	Tree() *supervisor.Node
	Stats() []actors.PoolStats
	Cancel(ctx context.Context, id string) (int, error)
	Kill(id string) error
	Scale(ctx context.Context, pool string, workers int) error
	Pause(ctx context.Context, pool string) error
	Resume(ctx context.Context, pool string) error
}

// Node is the worker that Celery's tools see: all pools of one application.
type Node struct {
	App       *framework.App
	System    System    // set before the node is used
	Companion Companion // nil: the application needs none
	Stop      func()    // has the instance end warm; nil: only all of several processes can end
	Log       *slog.Logger

	own     sync.Map // the names of its pools
	began   time.Time
	clock   atomic.Int64 // Lamport's
	revoked revoked
	stamps  revoked                // as NAME=VALUE
	events  atomic.Bool            // of tasks
	outage  atomic.Pointer[outage] // nil: requests reach the node, or the first attempt is not over
	beats   chan struct{}          // asks for a heartbeat at once
	news    chan object            // events of tasks that wait for their time: decoding goroutines send, Serve receives

	mu        sync.Mutex
	total     map[string]int64 // tasks that were begun, by name
	scheduled map[string]scheduled
	told      map[string]map[string]any // headers of the tasks that monitors know to wait for a worker, by id
	limits    map[string][2]any         // hard and soft, by task, that were set from afar
}

// New makes the node of an application.
func New(app *framework.App, log *slog.Logger) *Node {
	n := &Node{
		App: app, Log: log, began: time.Now(), beats: make(chan struct{}, 1), news: make(chan object, maxNews),
		total: map[string]int64{}, scheduled: map[string]scheduled{}, limits: map[string][2]any{},
	}
	n.events.Store(app.Remote.Events)
	return n
}

// Name is the node's, such as celery@host.
func (n *Node) Name() string { return n.App.Remote.Node }

// panel is the node as its requests see it.
type panel struct{ *Node }

type (
	method func(n panel, ctx context.Context, r *request) any
	object = map[string]any
)

func ok(text string) any { return object{"ok": text} }

func failed(format string, args ...any) any { return object{"error": fmt.Sprintf(format, args...)} }

// methods are what a node can be asked, by Celery's names and their older aliases.
func methods() map[string]method {
	return map[string]method{
		"ping":                      func(panel, context.Context, *request) any { return ok("pong") },
		"clock":                     func(n panel, _ context.Context, _ *request) any { return object{"clock": n.clock.Load()} },
		"report":                    func(n panel, _ context.Context, _ *request) any { return object{"ok": n.App.Remote.Report} },
		"conf":                      panel.conf,
		"dump_conf":                 panel.conf,
		"stats":                     panel.stats,
		"active":                    panel.active,
		"dump_active":               panel.active,
		"reserved":                  panel.reserved,
		"dump_reserved":             panel.reserved,
		"scheduled":                 panel.listScheduled,
		"dump_schedule":             panel.listScheduled,
		"query_task":                panel.queryTask,
		"registered":                panel.registered,
		"dump_tasks":                panel.registered,
		"active_queues":             panel.activeQueues,
		"revoked":                   func(n panel, _ context.Context, _ *request) any { return n.revoked.all(time.Now()) },
		"dump_revoked":              func(n panel, _ context.Context, _ *request) any { return n.revoked.all(time.Now()) },
		"revoke":                    panel.revoke,
		"enable_events":             panel.enableEvents,
		"disable_events":            panel.disableEvents,
		"heartbeat":                 panel.heartbeat,
		"pool_grow":                 panel.grow,
		"pool_shrink":               panel.shrink,
		"autoscale":                 panel.autoscale,
		"add_consumer":              panel.addConsumer,
		"cancel_consumer":           panel.cancelConsumer,
		"time_limit":                panel.timeLimit,
		"rate_limit":                panel.rateLimit,
		"shutdown":                  panel.shutdown,
		"terminate":                 panel.revoke,
		"hello":                     panel.hello,
		"pool_restart":              panel.restart,
		"revoke_by_stamped_headers": panel.revokeByStamps,
	}
}

// answer does what a request asks for.
func (n *Node) answer(ctx context.Context, r *request) any {
	do := methods()[r.Method]
	if slices.Contains(n.App.Remote.Commands, r.Method) {
		do = panel.command
	}
	if do == nil {
		return failed("magne-actors has no remote control command %q", r.Method)
	}
	return do(panel{n}, ctx, r)
}

func (n panel) conf(_ context.Context, r *request) any {
	if argument[bool](r, "with_defaults") {
		return n.App.Remote.AllConf
	}
	return n.App.Remote.Conf
}

// stats are the figures that monitors show of a worker.
func (n panel) stats(context.Context, *request) any {
	n.mu.Lock()
	total := maps.Clone(n.total)
	n.mu.Unlock()
	var size, high int64
	for _, s := range n.pools() {
		size, high = size+s.Size, high+s.High
	}
	processes := []int{}
	for _, pid := range n.processes() {
		processes = append(processes, pid)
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

// pools are the figures of the pools of the application.
func (n *Node) pools() []actors.PoolStats {
	var ours []actors.PoolStats
	for _, s := range n.System.Stats() {
		if n.has(s.Pool) {
			ours = append(ours, s)
		}
	}
	return ours
}

// processes are the process ids of the workers, by the ids of their nodes in the tree.
func (n *Node) processes() map[string]int {
	found := map[string]int{}
	var look func(*supervisor.Node)
	look = func(s *supervisor.Node) {
		if s.PID != nil && len(s.Children) == 0 && n.has(poolOf(s.ID)) {
			found[s.ID] = *s.PID
		}
		for _, c := range s.Children {
			look(c)
		}
	}
	if root := n.System.Tree(); root != nil {
		look(root)
	}
	return found
}

// Number tells the node apart from those of the other copies of an instance.
func (n *Node) Number(copy int) {
	name, host, _ := strings.Cut(n.App.Remote.Node, "@")
	n.App.Remote.Node = fmt.Sprintf("%s-%d@%s", name, copy, host)
}
