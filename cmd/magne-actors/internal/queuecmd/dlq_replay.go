package queuecmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/admin/messages"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/exit"
)

// replayFlags are the flags of dlq replay.
type replayFlags struct {
	*deadFlags
	filter     *filterFlags
	dryRun     bool
	rate, to   string
	maxReplays int
	force      bool
}

func newDlqReplayCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "replay POOL",
		Short: "Run dead letters again",
		Long: "replay publishes copies of dead letters to the queue that they came from, with all attempts before\n" +
			"them. A dead letter is removed when the broker has confirmed its copy, and not before: what is\n" +
			"interrupted, refused or unroutable stays. A command that is killed can leave copies of dead letters that\n" +
			"are still there, at most some hundred: their tasks may run twice, as with any queue.\n\n" +
			"Say which: all that is named must fit. Only what is there at first is looked at, so that a task that\n" +
			"fails again at once is not replayed again. A copy has the header x-replays; one that was replayed\n" +
			"--max-replays times is refused without --force. See docs/dead-letters.md.",
		Example: "  magne-actors dlq replay work --group 1f0c9a3e --dry-run\n" +
			"  magne-actors dlq replay work --reason timeout --task resize --rate 10/s\n" +
			"  magne-actors dlq replay work --before 24h --to work.slow -o json",
		Args: term.Exactly("a pool"),
	}
	f := &replayFlags{deadFlags: addDeadFlags(cmd, messages.NoLimit, messages.MaxTimeout), filter: addFilterFlags(cmd)}
	term.AddYesFlag(cmd) // it asks nothing, and scripts may say of each command that it must not
	fs := cmd.Flags()
	fs.BoolVar(&f.filter.All, "all", false, "all of them")
	fs.BoolVar(&f.dryRun, "dry-run", false, "say what would be done, and do nothing")
	fs.StringVar(&f.rate, "rate", "", "at most so many, as 10/s, 600/m or 5/h")
	fs.StringVar(&f.to, "to", "", "the `queue` to replay to (default: the one that they came from)")
	fs.IntVar(&f.maxReplays, "max-replays", 3, "refuse what was replayed so often")
	fs.BoolVar(&f.force, "force", false, "replay however often that was done before")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		interval, err := f.check()
		if err != nil {
			return err
		}
		return browse(e, cmd, f.deadFlags, func(ctx context.Context, br *browser) error {
			q, err := br.find(args[0], f.asIs)
			if err != nil {
				return err
			}
			if f.to == q.Name {
				return exit.UsageError(errors.New("--to is the dead-letter queue itself"), "--to names the queue of a pool")
			}
			o := messages.ReplayOptions{To: f.to, MaxReplays: f.maxReplays, Interval: interval, DryRun: f.dryRun}
			out, err := br.Replay(ctx, q, &f.filter.Filter, o)
			if out == nil {
				return err
			}
			return errors.Join(e.Print(out, replayText(out)), explainMove(err))
		})
	}
	return cmd
}

// check completes the flags.
func (f *replayFlags) check() (time.Duration, error) {
	if err := f.filter.read(); err != nil {
		return 0, err
	}
	if err := f.filter.Check(); err != nil {
		return 0, exit.UsageError(err, "name some with --id, --group, --reason, --task or --before, or all of them with --all")
	}
	if f.maxReplays < 1 {
		return 0, exit.UsageError(fmt.Errorf("--max-replays %d", f.maxReplays), "--max-replays takes a number from 1 up; --force switches the guard off")
	}
	if f.force {
		f.maxReplays = 0
	}
	return parseRate(f.rate)
}

func replayText(o *messages.ReplayResult) string {
	var b strings.Builder
	did, n := "replayed", o.Replayed
	if o.DryRun {
		did, n = "would replay", o.Matched-o.Refused
	}
	fmt.Fprintf(&b, "%s %d of %s in %s", did, n, display.Count(o.Ready, "message"), display.Printable(o.Queue))
	if o.Refused+o.Failed > 0 {
		fmt.Fprintf(&b, ", %d refused, %d not confirmed", o.Refused, o.Failed)
	}
	b.WriteByte('\n')
	for _, to := range slices.Sorted(maps.Keys(o.To)) {
		fmt.Fprintf(&b, "   %d for queue %s\n", o.To[to], display.Printable(to))
	}
	if o.LookedAt < o.Ready {
		fmt.Fprintf(&b, "   %d were not looked at\n", o.Ready-o.LookedAt)
	}
	return b.String()
}
