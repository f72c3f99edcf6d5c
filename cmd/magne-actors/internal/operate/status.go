package operate

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/control/treeview"
)

func NewStatusCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show how a running instance is",
		Long: "status sums a running instance up on one screen: its health, whether each pool does its work, and the nodes\n" +
			"that are not healthy with their last errors. Its exit status is for health checks.\n\n" + healthText,
		Example: "  magne-actors status\n  magne-actors status -o yaml\n  magne-actors status >/dev/null || alert",
		Args:    term.NoArgs,
	}
	look(e, cmd, func(ctx context.Context, l *looker, _ []string) error {
		s, err := l.client.Status(ctx)
		if err != nil {
			return err
		}
		if err := l.Print(s, treeview.Status(s, time.Now(), l.options())); err != nil {
			return err
		}
		return healthStatus(s.Health)
	}).orAll(cmd, statusOfAll).watched(cmd)
	return cmd
}
