package queuecmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

func newDelayedRescheduleCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reschedule [ID...] --in TIME | --at TIME",
		Short: "Change the due time of delayed jobs",
		Long: "reschedule publishes a copy of each message for the new time, and removes the old one when the broker has\n" +
			"confirmed the copy. If the command is killed, both may remain, and such a job runs twice.\n" +
			"Select the messages as for cancel. If the new time is in the past, they are delivered immediately.\n\n" +
			"A job that would expire before the new time keeps its old one, and the exit status is 1. A job that waits for\n" +
			"a limit still starts only when that allows it. In a durable job, only the retry of a step is moved, and never\n" +
			"a sleep or a wait for a signal.",
		Example: "  magne-actors delayed reschedule 7c9e6679-7425-40de-944b-e07fc1f90ae7 --in 2h\n" +
			"  magne-actors delayed reschedule --queue mail --at 2026-12-01T08:00Z --yes",
	}
	f := addChangeFlags(cmd)
	due := &dueFlags{}
	due.add(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		at, err := due.read(time.Now())
		if err == nil && at == nil {
			err = exit.UsageError(errors.New("the new due time is missing"), "pass --in 10m or --at 2026-12-01T08:00Z")
		}
		if err == nil {
			err = f.check(e, args)
		}
		if err != nil {
			return err
		}
		return browse(e, cmd, f.scanFlags, func(ctx context.Context, br *browser) error {
			if err := f.ask(ctx, br, "reschedule"); err != nil {
				return explainDelay(err)
			}
			return br.reschedule(ctx, f, *at)
		})
	}
	return cmd
}

func (br *browser) reschedule(ctx context.Context, f *changeFlags, due time.Time) error {
	out, err := br.Reschedule(ctx, f.filter(), due, f.dryRun)
	if out == nil {
		return err
	}
	text := fmt.Sprintf("rescheduled %d of %s to %s\n", *out.Rescheduled, display.Count(out.Matched, "message"), due.Format(time.RFC3339))
	if f.dryRun {
		text = fmt.Sprintf("would reschedule %d, scanned %s\n", out.Matched-out.Expiring, display.Count(out.LookedAt+out.AlreadyDue, "message"))
	}
	return errors.Join(br.Env.Print(out, text+notesText(out)), explainDelay(err))
}
