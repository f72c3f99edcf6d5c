package instancecmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/treeview"
)

func NewTreeCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "tree [NODE]",
		Short: "Show the supervision tree of a running instance",
		Long: "tree shows every actor of a running instance, or those below one node: its state, restarts and\n" +
			"last error, what each worker runs, and how many unsettled deliveries each pool has. It reads counters and\n" +
			"sends no message to any actor, so it works even if all of them are busy.\n\n" +
			"In a narrow terminal, it hides columns and puts each error below its node. Piped output has everything.\n\n" + healthText,
		Example: "  magne-actors tree\n  magne-actors tree mail -w\n  magne-actors tree --socket ./magne.sock -o json",
		Args:    atMostOne,
	}
	newRunner(e, cmd, func(ctx context.Context, l *runner, args []string) error {
		root, err := l.client.Tree(ctx)
		if err == nil && len(args) > 0 {
			root, err = node(root, args[0])
		}
		if err != nil {
			return err
		}
		if err := l.Print(root, treeview.Render(root, time.Now(), l.options())); err != nil {
			return err
		}
		return healthStatus(control.TreeHealth(root))
	}).orAll(cmd, treeOfAll).watched(cmd)
	return cmd
}

// atMostOne checks that there is at most one argument.
func atMostOne(_ *cobra.Command, args []string) error {
	if len(args) > 1 {
		return fmt.Errorf("unexpected argument %q", args[1])
	}
	return nil
}
