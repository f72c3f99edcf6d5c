package control

import (
	"net/http"
	"slices"

	"github.com/magne-actors/magne-actors/internal/program/control/profiler"
	"github.com/magne-actors/magne-actors/supervisor"
)

// PagePath is the URL path of the web UI. Paths below it are not part of the API.
const PagePath = "/ui/"

// route is one endpoint of the server. A test compares the list of routes with openapi.yaml.
type route struct {
	method, path string
	handler      http.HandlerFunc
}

// routes returns all endpoints. Long polls return when closing is closed.
func routes(closing <-chan struct{}, src Source) []route {
	h := newHandlers(closing, src)
	return slices.Concat([]route{
		{"GET", "/v1/tree", h.tree},
		{"GET", "/v1/status", h.status},
		{"GET", "/v1/pools", h.pools},
		{"GET", "/v1/nodes/{id...}", h.node},
		{"GET", "/v1/events", h.events},
		{"GET", "/v1/logs", h.logs},
		{"GET", "/v1/tasks", h.tasks},
		{"GET", "/v1/fleet", h.fleet},
		{"GET", "/v1/schedules", h.schedules},
		{"GET", "/v1/broker", h.broker},
		{"GET", "/v1/broker/amqp", h.amqp},
		{"GET", "/v1/configuration", h.configuration},
		{"GET", "/v1/storage", h.storage},
		{"POST", "/v1/stop", h.stop},
		{"GET", "/livez", h.live},
		{"GET", "/readyz", h.ready},
		{"GET", "/metrics", h.metrics},
		{"GET", "/debug/pprof/", slow(profiler.Named)},
		{"GET", "/debug/pprof/profile", slow(profiler.CPU)},
		{"GET", "/debug/pprof/trace", slow(profiler.Trace)},
		{"GET", "/debug/pprof/symbol", slow(profiler.Symbols)},
		{"POST", "/debug/pprof/symbol", slow(profiler.Symbols)}, // the pprof tool uses POST to look up many symbols
	}, h.jobRoutes(), src.commands())
}

// handlers holds the state of the HTTP handlers. Each kind of snapshot has its own semaphore, so one
// that hangs does not block the others.
type handlers struct {
	src       Source
	trees     *snapshots[*supervisor.Node]
	taskLists *snapshots[taskList]
	works     *snapshots[Work]
	statuses  *snapshots[Status]
	brokers   *snapshots[any]
	inspected chan struct{} // semaphore: one node snapshot at a time
	waiting   chan struct{} // semaphore: limits concurrent long polls
	closing   <-chan struct{}
}

func newHandlers(closing <-chan struct{}, src Source) *handlers {
	return &handlers{
		src: src, closing: closing, inspected: make(chan struct{}, 1), waiting: make(chan struct{}, maxWaiting),
		trees: newSnapshots(func() (*supervisor.Node, error) {
			if n := src.Tree(); n != nil {
				return n, nil
			}
			return nil, errNoTree
		}),
		taskLists: newSnapshots(func() (list taskList, _ error) {
			if src.Tasks != nil {
				list.tasks, list.incomplete = src.Tasks()
			}
			return list, nil
		}),
		works:    newSnapshots(func() (Work, error) { return src.Work(), nil }),
		statuses: newSnapshots(src.status),
		brokers: newSnapshots(func() (any, error) {
			if src.Broker == nil {
				return nil, ErrNoBroker
			}
			return src.Broker(), nil
		}),
	}
}

func (h *handlers) tree(w http.ResponseWriter, r *http.Request) {
	serveSnapshot(w, r, h.trees, func(n *supervisor.Node) any { return n })
}

func (h *handlers) status(w http.ResponseWriter, r *http.Request) {
	serveSnapshot(w, r, h.statuses, func(s Status) any { return s })
}

// incompleteHeader says why a list of tasks is incomplete. The status stays 200, so that clients
// still get the tasks of the other replicas.
const incompleteHeader = "Magne-Incomplete"

type taskList struct {
	tasks      []Task
	incomplete error
}

func (h *handlers) tasks(w http.ResponseWriter, r *http.Request) {
	serveSnapshot(w, r, h.taskLists, func(list taskList) any {
		if list.incomplete != nil {
			w.Header().Set(incompleteHeader, list.incomplete.Error())
		}
		return append([]Task{}, list.tasks...)
	})
}

func (h *handlers) broker(w http.ResponseWriter, r *http.Request) {
	serveSnapshot(w, r, h.brokers, func(status any) any { return status })
}

func (h *handlers) node(w http.ResponseWriter, r *http.Request) {
	id := r.PathValue("id")
	s := &snapshots[*supervisor.Node]{turn: h.inspected, take: func() (*supervisor.Node, error) {
		find := h.src.Inspect
		if find == nil {
			find = func(id string) (*supervisor.Node, error) { return findNode(h.src.Tree(), id), nil }
		}
		n, err := find(id)
		if n == nil && err == nil {
			return nil, ErrNotFound
		}
		return n, err
	}}
	serveSnapshot(w, r, s, func(n *supervisor.Node) any { return n })
}

// findNode returns the node with that id in the tree below n, or nil.
func findNode(n *supervisor.Node, id string) *supervisor.Node {
	if n == nil || n.ID == id {
		return n
	}
	for _, c := range n.Children {
		if found := findNode(c, id); found != nil {
			return found
		}
	}
	return nil
}
