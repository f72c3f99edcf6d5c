package queuecmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// changeFlags holds the flags of delayed cancel and delayed reschedule.
type changeFlags struct {
	*scanFlags
	*delayFilter
	dryRun bool
	yes    *bool
}

func addChangeFlags(cmd *cobra.Command) *changeFlags {
	f := &changeFlags{scanFlags: addScanFlags(cmd, messages.NoLimit, messages.MaxTimeout), delayFilter: addDelayFilter(cmd)}
	fs := cmd.Flags()
	fs.BoolVar(&f.all, "all", false, "select all messages")
	fs.BoolVar(&f.dryRun, "dry-run", false, "show what would be done without changing anything")
	f.yes = term.AddYesFlag(cmd)
	return f
}

// check adds the arguments to the filter as ids and validates the flags. A selection by id, or a dry
// run, needs no confirmation.
func (f *changeFlags) check(e *term.Env, args []string) error {
	f.IDs = append(f.IDs, args...)
	if err := f.delayFilter.check(); err != nil {
		return err
	}
	if len(f.IDs) > 0 || f.dryRun {
		*f.yes = true
	}
	if !*f.yes && !term.IsTerminal(e.Stdin) {
		return exit.UsageError(errors.New("changing messages by filter needs confirmation, but there is no terminal"), "pass --yes to confirm, or --dry-run to see what would be done")
	}
	return nil
}

// ask counts the matching messages and asks the user to confirm, unless --yes is set.
func (f *changeFlags) ask(ctx context.Context, br *browser, what string) error {
	if *f.yes {
		return nil
	}
	s, err := br.CountDelayed(ctx, f.filter())
	if err != nil || s.Matched == 0 {
		return err
	}
	if what == "cancel" { // it leaves durable jobs alone
		s.Kinds[messages.KindRetry] -= s.StepRetries
	}
	fmt.Fprintf(br.Env.Stderr, "%s %s? [y/N] ", what, s.Kinds)
	return term.Agreed(ctx, bufio.NewReader(br.Env.Stdin))
}

func newDelayedCancelCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cancel [ID...]",
		Short: "Delete delayed jobs or waiting retries",
		Long: "cancel deletes delayed messages, so their jobs never run. A deleted retry does not become a\n" +
			"dead letter. With job records, the id stays cancelled as after `job cancel`. This cannot be undone.\n\n" +
			"Name the messages by id, or select them with --queue, --task and --kind. For a selection, cancel says how\n" +
			"many of each kind it would delete and asks first; without a terminal it needs --yes. A message that is\n" +
			"already due cannot be cancelled here, nor can a durable job that waits to retry a step: use `job cancel`.\n" +
			"The exit status is 1 if no message matched, or an id was not found.",
		Example: "  magne-actors delayed cancel 7c9e6679-7425-40de-944b-e07fc1f90ae7\n" +
			"  magne-actors delayed cancel --task resize --kind later --dry-run\n" +
			"  magne-actors delayed cancel --all --yes -o json",
	}
	f := addChangeFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := f.check(e, args); err != nil {
			return err
		}
		return browse(e, cmd, f.scanFlags, func(ctx context.Context, br *browser) error {
			if err := f.ask(ctx, br, "cancel"); err != nil {
				return explainDelay(err)
			}
			return br.cancelDelayed(ctx, f)
		})
	}
	return cmd
}

func (br *browser) cancelDelayed(ctx context.Context, f *changeFlags) error {
	out, err := br.Cancel(ctx, f.filter(), f.dryRun)
	verb := "cancelled"
	if f.dryRun {
		verb = "would cancel"
	}
	text := fmt.Sprintf("%s %s; scanned %s\n", verb, out.Kinds, display.Count(out.LookedAt, "message"))
	return errors.Join(br.Env.Print(out, text+notesText(out)), explainDelay(err))
}

func notesText(out *messages.DelayedChange) string {
	var text strings.Builder
	for _, note := range out.Notes() {
		fmt.Fprintf(&text, "   %s\n", note)
	}
	return text.String()
}
