package treeview

import (
	"slices"

	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Clean makes s safe to print on one terminal line. Each whitespace character becomes a space, and
// unprintable characters, including escape sequences, become Go escapes.
func Clean(s string) string { return clean(s) }

// StateWord returns the state of a node as it is shown to users. The state "paused" means that a pool
// has reached its high watermark. It is shown as "full", so that it does not look like a fault or an
// operator's pause.
func StateWord(state string) string {
	if state == treenode.Paused {
		return "full"
	}
	return clean(state)
}

// Children returns the children of n in display order. Below the root, the pools come first and then
// the broker.
func Children(n *supervisor.Node) []*supervisor.Node {
	if n.Kind != treenode.Root {
		return n.Children
	}
	all := slices.Clone(n.Children)
	slices.SortStableFunc(all, func(a, b *supervisor.Node) int { return place(a) - place(b) })
	return all
}

func place(n *supervisor.Node) int {
	switch n.ID {
	case "pools":
		return 0
	case "broker":
		return 1
	}
	return 2
}
