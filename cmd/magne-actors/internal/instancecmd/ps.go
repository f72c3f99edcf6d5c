package instancecmd

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/internal/program/treeview"
	"github.com/magne-actors/magne-actors/supervisor"
)

func NewPsCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ps",
		Short: "List the actors of a running instance",
		Long: "ps lists every node of the supervision tree, one per line: its queued and running jobs, how\n" +
			"long it has been busy with one message, how often it was restarted, and its last error. With -o json\n" +
			"it is a list of nodes whose children are left out. It works even if actors are blocked.\n\n" + healthText,
		Example: "  magne-actors ps\n  magne-actors ps -w\n  magne-actors ps -o json",
		Args:    term.NoArgs,
	}
	newRunner(e, cmd, func(ctx context.Context, l *runner, _ []string) error {
		root, err := l.client.Tree(ctx)
		if err != nil {
			return err
		}
		if err := l.Print(withoutChildren(treequery.Flat(root)), treeview.PS(root, time.Now(), l.options())); err != nil {
			return err
		}
		return healthStatus(control.TreeHealth(root))
	}).watched(cmd)
	return cmd
}

// withoutChildren returns copies of the nodes without their children.
func withoutChildren(nodes []*supervisor.Node) []*supervisor.Node {
	list := make([]*supervisor.Node, len(nodes))
	for i, n := range nodes {
		c := *n
		c.Children = []*supervisor.Node{}
		list[i] = &c
	}
	return list
}
