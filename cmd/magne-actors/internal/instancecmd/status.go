package instancecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/program/admin/localdata"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/treeview"
)

func NewStatusCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the health of a running instance",
		Long: "status summarizes a running instance on one screen: its health, the condition of each pool, warnings with\n" +
			"their causes and remedies, and the nodes that are not healthy with their last errors.\n\n" + healthText + "\n" +
			"A warning, such as failing jobs, does not change the exit status, because a restart would not help.\n" +
			"With --strict it counts as degraded.",
		Example: "  magne-actors status\n  magne-actors status -o yaml\n  magne-actors status --strict >/dev/null || alert",
		Args:    term.NoArgs,
	}
	strict := cmd.Flags().Bool("strict", false, "exit with status 1 if there is a warning")
	newRunner(e, cmd, func(ctx context.Context, l *runner, _ []string) error {
		s, err := l.client.Status(ctx)
		if err != nil {
			return err
		}
		if err := l.Print(s, treeview.Status(s, time.Now(), l.options())); err != nil {
			return err
		}
		return healthStatus(strictHealth(s, *strict))
	}).orAll(cmd, func(ctx context.Context, l *runner, c *fleet.Client, _ []string) error {
		return statusOfAll(ctx, l, c, *strict)
	}).watched(cmd)
	show := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := show(cmd, args)
		if errors.Is(err, control.ErrUnreachable) && !slices.ContainsFunc([]string{"socket", "address", "config"}, cmd.Flags().Changed) {
			addStoppedJobs(cmd.Context(), err)
		}
		return err
	}
	return cmd
}

// addStoppedJobs adds to the advice of err which jobs wait for the instance of this directory to start.
func addStoppedJobs(ctx context.Context, err error) {
	dir := connect.DataDir()
	failure, hasAdvice := errors.AsType[*exit.StatusError](err)
	if !hasAdvice || embedded.InUse(dir) {
		return
	}
	counts, _ := localdata.In(dir).Count(ctx) // `run` reports unreadable data
	if jobs := counts.Total().String(); jobs != "" {
		failure.Hint += fmt.Sprintf("\n  %s holds %s; no job runs until you start the instance", dir, jobs)
	}
}

// strictHealth is the health that decides the exit status. With --strict, a warning counts as degraded.
func strictHealth(s *control.Status, strict bool) control.Health {
	if strict && len(s.Warnings) > 0 {
		return max(s.Health, control.Degraded)
	}
	return s.Health
}
