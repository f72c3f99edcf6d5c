package treeview

import (
	"github.com/magne-actors/magne-actors/internal/treenode"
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
