package queuecmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/exit"
)

// changeFlags are the flags of the commands that change what waits.
type changeFlags struct {
	*deadFlags
	filter *delayFilter
	dryRun bool
	yes    *bool
}

func addChangeFlags(cmd *cobra.Command) *changeFlags {
	f := &changeFlags{deadFlags: addScanFlags(cmd, noLimit, moveTimeout), filter: addDelayFilter(cmd)}
	fs := cmd.Flags()
	fs.BoolVar(&f.filter.all, "all", false, "all of them")
	fs.BoolVar(&f.dryRun, "dry-run", false, "say what would be done, and do nothing")
	f.yes = term.AddYesFlag(cmd)
	return f
}

// check completes the flags with the arguments, which are ids. What names single
// messages needs no question.
func (f *changeFlags) check(e *term.Env, args []string) error {
	f.filter.ids = append(f.filter.ids, args...)
	if err := f.filter.check(); err != nil {
		return err
	}
	if len(f.filter.ids) > 0 || f.dryRun {
		*f.yes = true
	}
	if !*f.yes && !term.IsTerminal(e.Stdin) {
		return exit.UsageError(errors.New("it asks before it does that to more than is named by ids, and there is no terminal to ask on"), "--yes does it at once, --dry-run says what it would do")
	}
	return nil
}

// again reports whether a message that was looked at may be looked at once more: it is gone
// by then, or known by its id.
func (f *changeFlags) again() bool { return !f.dryRun || len(f.filter.ids) > 0 }

// ask counts what is meant and asks whether to go on.
func (f *changeFlags) ask(ctx context.Context, br *browser, what string) error {
	if *f.yes {
		return nil
	}
	s := &delayedScan{br: br, filter: f.filter, show: term.NewProgress(br.Env.Stderr, "looking")}
	err := s.run(ctx)
	if err != nil || s.matched == 0 {
		return err
	}
	fmt.Fprintf(br.Env.Stderr, "%s %s? [y/N] ", what, s.kinds)
	return term.Agreed(ctx, bufio.NewReader(br.Env.Stdin))
}

// delayChange is what delayed cancel and reschedule print with -o json.
type delayChange struct {
	LookedAt    int       `json:"looked_at"`
	Matched     int       `json:"matched"`
	Cancelled   *int      `json:"cancelled,omitempty"`
	Rescheduled *int      `json:"rescheduled,omitempty"`
	Failed      int       `json:"failed"` // not confirmed, and as before
	DryRun      bool      `json:"dry_run"`
	Messages    []waiting `json:"messages"` // that are meant, at most so many as a list shows
}

// maxTold is how many messages are listed by a command that changes them.
const maxTold = 100

func (c *delayChange) add(w *waiting) {
	if len(c.Messages) < maxTold {
		c.Messages = append(c.Messages, *w)
	}
}

func newDelayedCancelCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cancel [ID...]",
		Short: "Delete delayed tasks or waiting retries",
		Long: "cancel deletes messages from the delay queues, so their tasks never run. A deleted retry does not become a\n" +
			"dead letter. This cannot be undone.\n\n" +
			"Name the messages by id, or select them with --queue, --task and --kind. For a selection, cancel says how\n" +
			"many of each kind it would delete and asks first; without a terminal it needs --yes. A message that is\n" +
			"already due cannot be cancelled here. The exit status is 1 if no message matched.",
		Example: "  magne-actors delayed cancel 7c9e6679-7425-40de-944b-e07fc1f90ae7\n" +
			"  magne-actors delayed cancel --task resize --kind later --dry-run\n" +
			"  magne-actors delayed cancel --all --yes -o json",
	}
	f := addChangeFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := f.check(e, args); err != nil {
			return err
		}
		return browse(e, cmd, f.deadFlags, func(ctx context.Context, br *browser) error {
			if err := f.ask(ctx, br, "cancel"); err != nil {
				return explainDelay(err)
			}
			return br.cancelDelayed(ctx, f)
		})
	}
	return cmd
}

func (br *browser) cancelDelayed(ctx context.Context, f *changeFlags) error {
	done, kinds := 0, kindCounts{}
	out := delayChange{Cancelled: &done, DryRun: f.dryRun, Messages: []waiting{}}
	br.want(f.filter.ids)
	s := &delayedScan{br: br, filter: f.filter, again: f.again(), show: term.NewProgress(br.Env.Stderr, "looking")}
	s.visit = func(t *amqp.Taking, d *broker.Delivery, w *waiting) error {
		out.add(w)
		if f.dryRun {
			return nil
		}
		err := t.Ack(d.Tag)
		if err == nil {
			done++
			kinds[w.Kind]++
		}
		return err
	}
	err := s.run(ctx)
	out.LookedAt, out.Matched = s.seen, s.matched
	if err == nil {
		err = s.verdict()
	}
	text := fmt.Sprintf("cancelled %s; looked at %s\n", kinds, display.Count(s.seen, "message"))
	if f.dryRun {
		text = fmt.Sprintf("would cancel %s; looked at %s\n", s.kinds, display.Count(s.seen, "message"))
	}
	return errors.Join(br.Env.Print(out, text), explainDelay(err))
}
