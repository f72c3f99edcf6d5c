package treeview

import (
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/supervisor"
)

// Clean returns s fit for one line of a terminal: blanks of any kind are one
// space each, and what is not printable, escape sequences among it, is its Go
// escape.
func Clean(s string) string { return clean(s) }

// Age returns a duration in at most two units: 4.2s, 52s, 41m, 3h12m, 5d3h. A
// negative one is 0.0s.
func Age(d time.Duration) string { return age(d) }

// StateWord is the state of a node for people. A pool that is paused by its high watermark
// has enough to do: the word must not read like a fault, or like the order of an operator.
func StateWord(state string) string {
	if state == "paused" {
		return "full"
	}
	return clean(state)
}

// Children are those of n in the order in which people look for them: the pools first.
func Children(n *supervisor.Node) []*supervisor.Node {
	if n.Kind != "root" {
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
