package instancecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/treequery"
)

const poolsHint = "magne-actors tree --all lists the pools and nodes"

// poolOfAll returns the --all implementation of a pool command. keep is nil for a command without
// --keep.
func poolOfAll(parse poolCommand, keep *expiryFlags) forAll {
	return func(ctx context.Context, l *runner, c *fleet.Client, args []string) error {
		o, done, text, err := parse(args[1:])
		if err != nil {
			return err
		}
		done.Pool = poolName(args[0])
		kept, released, unkept := keepOrRelease(ctx, c, o.Verb, done.Pool, keep)
		if unkept != nil && !errors.Is(unkept, fleet.ErrNoLeader) {
			return unkept
		}
		cmd := fleet.Command{Op: o.Verb, On: done.Pool, Workers: o.Workers, Kept: kept != nil}
		g, err := gather(ctx, c, cmd, func(_ fleet.Identity, autoscaled bool) *pooled { // only scale has a result
			if autoscaled {
				text = treequery.NewMaximum(o.Workers)
			}
			return &done
		})
		if errors.Is(err, fleet.ErrNobody) && (kept != nil || released || unkept != nil) {
			return exit.Failed(exit.CodeTemporary, errors.New("the instances have disconnected during the command, which may still take effect"), "it is safe to run the command again")
		}
		if err != nil {
			return err
		}
		if len(g.Instances)+len(g.Silent) == 0 && !released {
			return exit.UsageError(errors.New("no instance has a pool "+display.Printable(done.Pool)), "%s", poolsHint)
		}
		text = display.Printable(done.Pool) + " " + text + g.where() + "\n"
		g.Kept = kept
		if kept != nil {
			text += "kept for instances that start later, " + display.Harmless(kept.Told()) + "\n"
		}
		consequence := "the pause may not expire, and instances that start later may not apply it"
		if o.Verb == fleet.OpResume { // each instance reports if a persistent pause remains
			unkept = nil
		}
		return cmp.Or(notKept(unkept, consequence), g.print(l, text))
	}
}

// keepOrRelease asks the leader to store a persistent pause (pause --keep) or to remove one (resume).
func keepOrRelease(ctx context.Context, c *fleet.Client, verb, pool string, keep *expiryFlags) (kept *fleet.Pause, released bool, err error) {
	switch {
	case verb == fleet.OpResume:
		released, err = askLeader[bool](ctx, c, fleet.Command{Op: fleet.OpRelease, On: pool}, poolsHint)
		// The leader may belong to a service with other operators. Its refusal must not keep the instances from resuming.
		if !errors.Is(err, fleet.ErrNoLeader) && !errors.Is(err, fleet.ErrLost) {
			err = nil
		}
	case keep == nil:
	case !keep.wanted:
		err = needs(keep.cmd, "keep", expiryFlagNames()...)
	default:
		var cmd fleet.Command
		if cmd, err = keep.command(fleet.OpKeep, pool, time.Now()); err == nil {
			kept, err = askLeader[*fleet.Pause](ctx, c, cmd, poolsHint)
		}
	}
	return kept, released, err
}

// notKept explains the error when the instances applied a command but no leader stored it. so
// describes the consequence. Other errors are returned unchanged.
func notKept(err error, so string) error {
	if !errors.Is(err, fleet.ErrNoLeader) && !errors.Is(err, fleet.ErrNobody) {
		return err
	}
	return exit.Failed(exit.CodeTemporary, fmt.Errorf("not kept: %w", err), "%s: run the command again in 15 s", so)
}

// cancelOfAll returns the --all implementation of cancel. It cancels the task wherever it is running,
// and then has the leader store the id so that no instance starts it later.
func cancelOfAll(cmd *cobra.Command) forAll {
	mark := addExpiryFlags(cmd, "with --all: how long the fleet remembers the cancellation", 7*24*time.Hour)
	return func(ctx context.Context, l *runner, c *fleet.Client, args []string) error {
		id := args[0]
		running := 0
		marking, err := mark.command(fleet.OpMark, id, time.Now())
		if err != nil {
			return err
		}
		lasting := !cmd.Flags().Changed("for") && !cmd.Flags().Changed("until")
		g, err := gather(ctx, c, fleet.Command{Op: fleet.OpCancel, On: id, Kept: lasting}, func(_ fleet.Identity, n int) *canceled {
			running += n
			return &canceled{id, n}
		})
		if err != nil {
			return err
		}
		text := fmt.Sprintf("%s is cancelled: %s%s\n", display.Printable(id), display.Count(running, "running job"), g.where())
		if g.Kept, err = askLeader[*fleet.Pause](ctx, c, marking, ""); err == nil {
			text += fmt.Sprintf("if it is queued or delayed, it becomes a dead letter if it is delivered before %s\n", display.When(&marking.Until))
			if lasting {
				text += "in a pool with job records, it also does so after that time\n"
			}
		}
		return cmp.Or(notKept(err, "if the job is still queued, it may run"), g.print(l, text))
	}
}
