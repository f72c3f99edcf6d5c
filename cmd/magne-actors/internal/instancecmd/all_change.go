package instancecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/fleet"
)

const poolsHint = "magne-actors tree --all shows what there is"

// poolOfAll gives all instances an order about a pool. keep is nil for a command without --keep.
func poolOfAll(order poolOrder, keep *lasting) forAll {
	return func(ctx context.Context, l *looker, c *fleet.Client, args []string) error {
		o, done, text, err := order(args[1:])
		if err != nil {
			return err
		}
		done.Pool = poolName(args[0])
		kept, released, unkept := keepOrRelease(ctx, c, o.Verb, done.Pool, keep)
		if unkept != nil && !errors.Is(unkept, fleet.ErrNoLeader) {
			return unkept
		}
		cmd := fleet.Command{Op: o.Verb, On: done.Pool, Workers: o.Workers, Kept: kept != nil}
		g, err := gather(ctx, c, cmd, func(fleet.Identity, any) *pooled { return &done })
		if err != nil {
			return err
		}
		if len(g.Instances)+len(g.Silent) == 0 && !released {
			return exit.UsageError(errors.New("no instance has a pool "+display.Printable(done.Pool)), "%s", poolsHint)
		}
		text = display.Printable(done.Pool) + " " + text + g.where() + "\n"
		if g.Kept = kept; kept != nil {
			text += "kept for instances that start later, " + display.Harmless(kept.Told()) + "\n"
		}
		return cmp.Or(notKept(unkept, "the pause has no end, and instances that start do not know it"), g.print(l, text))
	}
}

// keepOrRelease is the leader's part of an order about a pool.
func keepOrRelease(ctx context.Context, c *fleet.Client, verb, pool string, keep *lasting) (kept *fleet.Pause, released bool, err error) {
	switch {
	case verb == fleet.OpResume:
		// The leader may hang, or be of a service with other operators. That must not hold up the
		// instances, each of which says so if a pause is still kept.
		released, _ = decree[bool](ctx, c, fleet.Command{Op: fleet.OpRelease, On: pool}, poolsHint)
	case keep == nil:
	case !keep.wanted:
		err = needs(keep.cmd, "keep", lastingFlags()...)
	default:
		var cmd fleet.Command
		if cmd, err = keep.command(fleet.OpKeep, pool, time.Now()); err == nil {
			kept, err = decree[*fleet.Pause](ctx, c, cmd, poolsHint)
		}
	}
	return kept, released, err
}

// notKept says what follows when the instances have obeyed and the leader has not.
func notKept(err error, so string) error {
	if !errors.Is(err, fleet.ErrNoLeader) {
		return err
	}
	return exit.Failed(exit.CodeTemporary, fmt.Errorf("not kept: %w", err), "%s: give the command again in 15 s", so)
}

// cancelOfAll ends the task where it runs, and then has it marked for wherever it comes to.
func cancelOfAll(cmd *cobra.Command) forAll {
	mark := addLasting(cmd, "with --all: how long the task is not run if it comes", 7*24*time.Hour)
	return func(ctx context.Context, l *looker, c *fleet.Client, args []string) error {
		id, running := args[0], 0
		marking, err := mark.command(fleet.OpMark, id, time.Now())
		if err != nil {
			return err
		}
		g, err := gather(ctx, c, fleet.Command{Op: fleet.OpCancel, On: id}, func(_ fleet.Identity, n int) *canceled {
			running += n
			return &canceled{id, n}
		})
		if err != nil {
			return err
		}
		text := fmt.Sprintf("%s is cancelled: %s%s\n", display.Printable(id), display.Count(running, "running task"), g.where())
		if g.Kept, err = decree[*fleet.Pause](ctx, c, marking, ""); err == nil {
			text += fmt.Sprintf("if it waits or is delayed, it becomes a dead letter when its turn comes before %s\n", display.When(&marking.Until))
		}
		return cmp.Or(notKept(err, "if the task waits, it still runs"), g.print(l, text))
	}
}
