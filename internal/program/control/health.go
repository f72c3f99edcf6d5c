package control

import (
	"fmt"

	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Health is the overall state of a supervision tree. Its numeric value is the exit code of
// `magne-actors tree` and `magne-actors status`.
type Health int

const (
	Healthy  Health = iota // everything does what it should; a paused or suspended pool is healthy
	Degraded               // something is not up: starting, reconnecting, waiting to restart, stopping, abandoned
	Failed                 // a node is in the failed state, such as a parked pool
)

// String returns "healthy", "degraded" or "failed".
func (h Health) String() string {
	switch h {
	case Healthy:
		return "healthy"
	case Degraded:
		return "degraded"
	case Failed:
		return "failed"
	}
	return fmt.Sprintf("Health(%d)", int(h))
}

// MarshalText writes the word of String.
func (h Health) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// UnmarshalText reads a word of String.
func (h *Health) UnmarshalText(text []byte) error {
	for _, known := range []Health{Healthy, Degraded, Failed} {
		if string(text) == known.String() {
			*h = known
			return nil
		}
	}
	return fmt.Errorf("control: %q is not a health", text)
}

// TreeHealth returns the worst health in the tree below n, n included. No tree
// at all is Failed.
func TreeHealth(n *supervisor.Node) Health {
	if n == nil {
		return Failed
	}
	worst := NodeHealth(n)
	for _, c := range n.Children {
		worst = max(worst, TreeHealth(c))
	}
	return worst
}

// NodeHealth returns the health of one node, ignoring its descendants. It is the health of the node's
// state, but at least Degraded for a router that receives nothing although messages are waiting, or
// that makes the instance unready.
func NodeHealth(n *supervisor.Node) Health {
	if n.Scaling {
		return Healthy
	}
	h := StateHealth(n.State)
	if n.Consumer != nil && (n.Consumer.Starved || n.Consumer.Unready != "") {
		h = max(h, Degraded)
	}
	return h
}

// StateHealth returns the health of a node state. An unknown state is Degraded, so that a newly added
// state is noticed instead of counting as healthy.
func StateHealth(state string) Health {
	switch state {
	case treenode.Up, treenode.Connected, treenode.Consuming, treenode.Paused, treenode.Suspended, treenode.Idle, treenode.Busy:
		return Healthy
	case treenode.Failed:
		return Failed
	}
	return Degraded
}
