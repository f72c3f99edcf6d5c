package treequery

import (
	"fmt"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Scaled describes the outcome of scaling a pool, as text to follow its name. The warning is empty unless the pool's
// high watermark keeps some of its workers idle. root may be nil.
func Scaled(root *supervisor.Node, pool string, workers int) (text, warning string) {
	text = "has " + display.Count(workers, "worker")
	name, _ := control.CutReplica(pool)
	for _, n := range Flat(root) {
		id, _ := control.CutReplica(n.ID)
		isRouter := id == "router:"+pool || n.ID == "router:"+pool
		switch {
		case id == "pool:"+name && n.Workers != nil && n.Workers.Max > 0:
			text = NewMaximum(workers)
		case isRouter && warning == "" && n.High != nil && *n.High < int64(workers):
			warning = fmt.Sprintf("watermarks.high is %d, so the other workers stay idle; raise it with `magne-actors limit %s high=%d`",
				*n.High, display.ShellWord(pool), workers)
		}
	}
	return text, warning
}

// NewMaximum is the text of Scaled for an autoscaled pool.
func NewMaximum(workers int) string { return "may have up to " + display.Count(workers, "worker") }
