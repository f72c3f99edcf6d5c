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
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/exit"
)

// dropped is what dlq drop prints with -o json.
type dropped struct {
	Queue    string `json:"queue"`
	Ready    int    `json:"ready"` // at first
	LookedAt int    `json:"looked_at"`
	Dropped  int    `json:"dropped"`
	DryRun   bool   `json:"dry_run"` // Dropped are those that would be
}

func newDlqDropCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drop POOL",
		Short: "Throw away dead letters",
		Long: "drop removes dead letters. There is no way back: it asks first on a terminal, with how many are meant,\n" +
			"and elsewhere wants --yes. Say which: all that is named must fit. --dry-run counts them, and does nothing.",
		Example: "  magne-actors dlq drop work --group 1f0c9a3e\n  magne-actors dlq drop work --reason decode --before 720h --yes -o json",
		Args:    term.Exactly("a pool"),
	}
	f, filter := addDeadFlags(cmd, noLimit, moveTimeout), addFilterFlags(cmd)
	cmd.Flags().BoolVar(&filter.All, "all", false, "all of them")
	yes := term.AddYesFlag(cmd)
	dryRun := cmd.Flags().Bool("dry-run", false, "say what would be done, and do nothing")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := filter.read(); err != nil {
			return err
		}
		if err := filter.Check(); err != nil {
			return exit.UsageError(err, "name some with --id, --group, --reason, --task or --before, or all of them with --all")
		}
		if !*yes && !*dryRun && !term.IsTerminal(e.Stdin) {
			return exit.UsageError(errors.New("drop asks before it does it, and there is no terminal to ask on"), "--yes does it at once, --dry-run says what it would do")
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

// drop takes the letters that are meant, asks, and acks them; a dry run counts them.
func (br *browser) drop(ctx context.Context, q deadQueue, filter *dlq.Filter, yes, dryRun bool) error {
	out := dropped{Queue: q.Name, DryRun: dryRun}
	var meant []uint64
	ack := func(t *amqp.Taking, tag uint64) error {
		err := t.Ack(tag)
		if err == nil {
			out.Dropped++
		}
		return err
	}
	br.want(filter.IDs)
	show := term.NewProgress(br.Env.Stderr, "looking")
	s, err := br.scan(ctx, q.Name, func(t *amqp.Taking, d *broker.Delivery, l *dlq.Letter) error {
		out.LookedAt++
		defer func() { show.Show(out.LookedAt, t.Ready, "%d fit", out.Dropped+len(meant)) }()
		switch {
		case !filter.Match(l):
			t.Pass(d.Tag)
		case dryRun:
			t.Pass(d.Tag)
			out.Dropped++
		case yes: // held until the end, they could fill the memory
			return ack(t, d.Tag)
		default:
			meant = append(meant, d.Tag)
		}
		return nil
	}, func(t *amqp.Taking, err error) error {
		show.End()
		if err == nil && len(meant) > 0 {
			fmt.Fprintf(br.Env.Stderr, "drop %s of %s in %s? [y/N] ", display.Count(len(meant), "dead letter"), display.Count(t.Ready, "message"), display.Printable(q.Name))
			err = term.Agreed(ctx, bufio.NewReader(br.Env.Stdin))
		}
		for _, tag := range meant {
			if err == nil {
				err = ack(t, tag)
			}
		}
		return err
	})
	out.Ready, out.LookedAt = s.Ready, s.Seen
	return br.reportDrop(&out, &s, filter, err)
}

// reportDrop prints the result of a drop, and returns its error.
func (br *browser) reportDrop(out *dropped, s *scanned, filter *dlq.Filter, err error) error {
	switch {
	case err != nil:
	case out.Dropped == 0 && !filter.Empty():
		err = s.none()
	default:
		err = s.whole()
	}
	verb := "dropped"
	if out.DryRun {
		verb = "would drop"
	}
	return errors.Join(br.Env.Print(out, fmt.Sprintf("%s %d of %s in %s\n", verb, out.Dropped, display.Count(out.Ready, "message"), display.Printable(out.Queue))), explainMove(err))
}
