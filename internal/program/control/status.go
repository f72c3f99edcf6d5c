package control

import (
	"os"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Status is a summary of a tree: what GET /v1/status answers.
type Status struct {
	Version string     `json:"version"`
	PID     int        `json:"pid"`
	Since   *time.Time `json:"since,omitempty"` // when the root started
	Health  Health     `json:"health"`
	Nodes   int        `json:"nodes"`
	Origin

	Stopping bool `json:"stopping,omitempty"` // the shutdown has begun

	InFlight int64 `json:"in_flight"`               // accepted and not settled, sum over the routers
	Running  int64 `json:"running"`                 // tasks that run, sum over the workers and slots
	Settled  int64 `json:"settled"`                 // sum over the routers
	Dead     int64 `json:"dead_lettered,omitempty"` // how many of Settled, and of their child jobs, became dead letters
	Restarts int64 `json:"restarts"`                // sum over all nodes

	// StoreRequests is the part of those sums that belongs to the built-in pool that answers requests about jobs.
	StoreRequests Counts `json:"store_requests,omitzero"`

	// Pools holds the condition of each pool, without the per-minute history.
	Pools []PoolWork `json:"pools,omitempty"`
	// Warnings do not change Health, because restarting the instance would not help.
	Warnings []supervisor.Warning `json:"warnings,omitempty"`
	// Problems are the nodes that are not healthy, in the order of the tree.
	Problems []Problem `json:"problems"`
	// Suspended lists the routers that an operator has paused. They do not affect Health. Their
	// last_error says who paused them.
	Suspended []Problem `json:"suspended,omitempty"`
}

// Counts are the figures of a Status for some of its pools.
type Counts struct {
	InFlight int64 `json:"in_flight"`
	Running  int64 `json:"running"`
	Settled  int64 `json:"settled"`
	Dead     int64 `json:"dead_lettered,omitempty"`
}

// Jobs returns the figures of the user's own pools.
func (s *Status) Jobs() Counts {
	r := s.StoreRequests
	return Counts{InFlight: s.InFlight - r.InFlight, Running: s.Running - r.Running, Settled: s.Settled - r.Settled, Dead: s.Dead - r.Dead}
}

// Problem is a node that is not healthy.
type Problem struct {
	ID        string `json:"id"`
	Kind      string `json:"kind"`
	State     string `json:"state"`
	LastError string `json:"last_error,omitempty"`
	HeldBy    string `json:"held_by,omitempty"` // in Status.Suspended: as in supervisor.Node
}

// status summarizes the instance. It runs the pools' health check before it reads the tree, because
// the tree includes the results of that check.
func (src Source) status() (Status, error) {
	var work Work
	if src.Work != nil {
		work = src.Work()
	}
	root := src.Tree()
	if root == nil {
		return Status{}, errNoTree
	}
	s := summary(src.Version, os.Getpid(), root)
	s.Origin = src.Origin
	s.Stopping = src.Stopping != nil && src.Stopping()
	for _, p := range work.Pools {
		p.Hour = nil
		s.Pools = append(s.Pools, p)
	}
	return s, nil
}

// summary counts each figure at the kind of node that owns it, because the
// nodes above may show sums of their own.
func summary(version string, pid int, root *supervisor.Node) Status {
	s := Status{Version: version, PID: pid, Since: root.Since, Health: TreeHealth(root), Problems: []Problem{}, Warnings: Distinct(supervisor.Warnings(root))}
	s.add(root)
	return s
}

func (s *Status) add(n *supervisor.Node) {
	s.Nodes++
	s.Restarts += value(n.Restarts)
	switch n.Kind {
	case treenode.Router:
		s.InFlight += value(n.InFlight)
		s.Settled += value(n.Settled)
		s.Dead += value(n.Dead)
	case treenode.Worker, treenode.Slot:
		s.Running += value(n.Running)
	}
	switch {
	case n.Scaling:
	case NodeHealth(n) != StateHealth(n.State) && n.Consumer.Starved:
		s.Problems = append(s.Problems, Problem{ID: n.ID, Kind: n.Kind, State: "starved", LastError: n.Consumer.Probe})
	case NodeHealth(n) != StateHealth(n.State):
		s.Problems = append(s.Problems, Problem{ID: n.ID, Kind: n.Kind, State: "unready", LastError: "it " + n.Consumer.Unready})
	case StateHealth(n.State) != Healthy:
		s.Problems = append(s.Problems, Problem{ID: n.ID, Kind: n.Kind, State: n.State, LastError: n.LastError})
	case n.State == treenode.Suspended && n.HeldBy != treenode.HeldByParking: // a parked pool is already listed under Problems
		s.Suspended = append(s.Suspended, Problem{ID: n.ID, Kind: n.Kind, State: n.State, LastError: n.Detail, HeldBy: n.HeldBy})
	}
	before := s.Jobs()
	for _, c := range n.Children {
		s.add(c)
	}
	if id, _ := CutReplica(n.ID); id == jobstore.Queue {
		r := &s.StoreRequests
		r.InFlight = s.InFlight - before.InFlight
		r.Running = s.Running - before.Running
		r.Settled = s.Settled - before.Settled
		r.Dead = s.Dead - before.Dead
	}
}

func value(p *int64) int64 {
	if p == nil {
		return 0
	}
	return *p
}
