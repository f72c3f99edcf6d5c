package instancecmd

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/treeview"
)

func NewInspectCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "inspect NODE",
		Short: "Show everything about one node of a running instance",
		Long: "inspect shows the details of one node: its state and when it began, its counters, how close it is to its\n" +
			"restart limit, its last error with the stack of the panic, and its children. It works even if actors are blocked.\n\n" +
			healthText + "\nThe status covers the node and its descendants; an unknown node gives 2.\nA node of a replica that does not answer gives 3.",
		Example: "  magne-actors inspect router:mail\n  magne-actors inspect mail/3 -o json",
		Args:    oneNode,
	}
	newRunner(e, cmd, func(ctx context.Context, l *runner, args []string) error {
		n, err := l.client.Inspect(ctx, args[0])
		if err != nil {
			return l.notFound(ctx, err, args[0])
		}
		if err := l.Print(n, treeview.Inspect(n, time.Now(), l.options())); err != nil {
			return err
		}
		return healthStatus(control.TreeHealth(n))
	}).watched(cmd)
	return cmd
}

// notFound turns ErrNotFound into a usage error that suggests similar node ids. Other errors are
// returned unchanged.
func (l *runner) notFound(ctx context.Context, err error, id string) error {
	if !errors.Is(err, control.ErrNotFound) {
		return err
	}
	root, err := l.client.Tree(ctx)
	if err != nil {
		return err
	}
	return noNode(root, id)
}

// oneNode checks that there is exactly one argument, a node id.
func oneNode(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return errors.New("the id of a node is missing")
	}
	return atMostOne(cmd, args)
}
