package treeview

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// restarts names the nodes in n's subtree that have crashed most often and are running again, each with
// its restarts and its last error.
func (w *why) restarts(n *supervisor.Node) {
	crashed := slices.DeleteFunc(treequery.Flat(n), func(c *supervisor.Node) bool {
		return c.State != treenode.Up || value(c.Restarts) == 0 || value(c.Failures)+c.LocalRestarts == 0 || c.Window != nil
	})
	slices.SortStableFunc(crashed, func(a, b *supervisor.Node) int { return cmp.Compare(value(b.Restarts), value(a.Restarts)) })
	for _, c := range crashed[:min(len(crashed), maxCauses)] {
		w.addf("%s has had %s%s.", c.ID, display.Count(value(c.Restarts), "restart"), w.before(c))
	}
}

// recovery says how a parked supervisor starts again.
func (w *why) recovery(n *supervisor.Node) string {
	switch {
	case n.Until == nil:
		return fmt.Sprintf("`magne-actors restart %s` starts it again.", n.ID)
	case n.Until.After(w.now):
		return fmt.Sprintf("it tries one worker again in %s, or all of them now with `magne-actors restart %s`.", display.Age(n.Until.Sub(w.now)), n.ID)
	}
	return "it is trying one worker now, and resumes when that is up."
}
