package queuecmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

func newDlqDropCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drop POOL",
		Short: "Delete dead letters",
		Long: "drop deletes the dead letters that match all given filters. This cannot be undone. On a terminal it shows\n" +
			"their number and asks first; without a terminal it needs --yes. --dry-run only counts them.",
		Example: "  magne-actors dlq drop work --group 1f0c9a3e\n  magne-actors dlq drop work --reason decode --before 720h --yes -o json",
		Args:    term.Exactly("a pool"),
	}
	f := addDeadFlags(cmd, messages.NoLimit, messages.MaxTimeout)
	filter := addFilterFlags(cmd)
	cmd.Flags().BoolVar(&filter.All, "all", false, "select all messages")
	yes := term.AddYesFlag(cmd)
	dryRun := cmd.Flags().Bool("dry-run", false, "show what would be done without changing anything")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := filter.read(); err != nil {
			return err
		}
		if err := filter.Check(); err != nil {
			return exit.UsageError(err, "either filter with --id, --group, --reason, --task or --before, or use --all")
		}
		if !*yes && !*dryRun && !term.IsTerminal(e.Stdin) {
			return exit.UsageError(errors.New("drop needs confirmation, but there is no terminal"), "pass --yes to confirm, or --dry-run to see what would be done")
		}
		return browse(e, cmd, f, func(ctx context.Context, br *browser) error {
			q, err := br.find(args[0], f.asIs)
			if err != nil {
				return err
			}
			return br.drop(ctx, q, &filter.Filter, *yes, *dryRun)
		})
	}
	return cmd
}

// drop deletes the matching dead letters and prints the result. It asks first unless yes is set.
func (br *browser) drop(ctx context.Context, q messages.DeadQueue, filter *dlq.Filter, yes, dryRun bool) error {
	o := messages.DropOptions{DryRun: dryRun}
	if !yes {
		o.Confirm = func(matched, ready int) error {
			fmt.Fprintf(br.Env.Stderr, "drop %s of %s in %s? [y/N] ", display.Count(matched, "dead letter"), display.Count(ready, "message"), display.Printable(q.Name))
			return term.Agreed(ctx, bufio.NewReader(br.Env.Stdin))
		}
	}
	out, err := br.Drop(ctx, q.Name, filter, o)
	verb := "dropped"
	if dryRun {
		verb = "would drop"
	}
	text := fmt.Sprintf("%s %d of %s in %s\n", verb, out.Dropped, display.Count(out.Ready, "message"), display.Printable(out.Queue))
	if out.Obsolete > 0 {
		text += fmt.Sprintf("   %d obsolete, because their id now means another job\n", out.Obsolete)
	}
	text += othersText(out.Others)
	return errors.Join(br.Env.Print(out, text), explainMove(err))
}
