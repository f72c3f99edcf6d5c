package instancecmd

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/internal/program/treeview"
)

// explained is what why prints with -o json.
type explained struct {
	ID    string   `json:"id"`
	State string   `json:"state"`
	Why   []string `json:"why"` // sentences, the node first and its causes after it
}

func NewWhyCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "why [NODE]",
		Short: "Explain the state of a node of a running instance",
		Long: "why explains why a node is down, paused, restarting, or idle: the node first, then\n" +
			"what it depends on, down to the root cause. It reads one snapshot of the tree, so it works even if\n" +
			"actors are blocked. An instance with several replicas explains the node in each of them, or in only\n" +
			"one, as in router:mail@2.\n\n" + healthText + "\nThe status covers the node and its descendants; an unknown node gives 2.",
		Example: "  magne-actors why\n  magne-actors why mail\n  magne-actors why schedules",
		Args:    cobra.MaximumNArgs(1),
	}
	newRunner(e, cmd, func(ctx context.Context, l *runner, args []string) error {
		work, _ := l.client.Work(ctx) // the error is ignored: not every instance offers this, and Tree reports an unreachable one
		root, err := l.client.Tree(ctx)
		if err != nil {
			return err
		}
		if len(args) == 0 {
			args = []string{"root"} // explain the whole instance
		}
		nodes := treequery.FindAll(root, args[0])
		if len(nodes) == 0 && args[0] == "schedules" {
			return whySchedules(ctx, l)
		}
		if len(nodes) == 0 {
			return noNode(root, args[0])
		}
		worst := nodes[0]
		var lines []string
		for _, n := range nodes {
			for _, line := range treeview.Why(root, n.ID, time.Now(), work.Pools...) {
				if !slices.Contains(lines, line) { // replicas share their pool's condition and warnings
					lines = append(lines, line)
				}
			}
			if control.TreeHealth(n) > control.TreeHealth(worst) {
				worst = n
			}
		}
		if err := l.Print(explained{args[0], worst.State, lines}, strings.Join(lines, "\n")+"\n"); err != nil {
			return err
		}
		return healthStatus(control.TreeHealth(worst))
	}).watched(cmd)
	return cmd
}
