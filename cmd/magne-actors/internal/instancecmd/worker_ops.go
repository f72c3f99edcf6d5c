package instancecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/control/treeview"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

const workerStatus = "Exit status: 0 done, 1 failed, 2 no such worker or signal, 3 no instance answers."

// operated is what the commands for worker processes print with -o json.
type operated struct {
	Slot   string   `json:"slot"` // the worker, or the pool if Slots is set
	Done   string   `json:"done"` // signal, restart or kill
	Signal string   `json:"signal,omitempty"`
	Slots  []string `json:"slots,omitempty"`
}

func newWorkerSignalCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "signal WORKER SIGNAL",
		Short: "Send a signal to a worker process",
		Long: "signal sends a signal, by its name or number, to the process of a worker: to make it dump its stacks,\n" +
			"or open its log again. To end one, use restart or kill.\n\n" + workerStatus,
		Example: "  magne-actors worker signal mail/3 USR1",
		Args:    term.Exactly("a worker", "a signal"),
	}
	newRunner(e, cmd, func(ctx context.Context, l *runner, args []string) error {
		if _, err := control.ParseSignal(args[1]); err != nil {
			return exit.UsageError(err, "kill -l lists them")
		}
		if _, err := l.client.Do(ctx, control.Command{Verb: "signal", On: args[0], Signal: args[1]}); err != nil {
			return l.slotError(ctx, err, args[0])
		}
		return l.Print(operated{Slot: args[0], Done: "signal", Signal: args[1]}, display.Printable(args[0])+" got "+display.Printable(args[1])+"\n")
	})
	return cmd
}

func newWorkerRestartCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restart [WORKER|POOL]",
		Short: "Replace worker processes one by one, without downtime",
		Long: "restart starts another process for a worker such as mail/3 and waits until it is ready; then the old one\n" +
			"finishes its jobs and exits, which is not counted as a restart. With the name of a pool it does so for each of its\n" +
			"workers, one after the other, and stops at the first one whose new process does not get ready: the old\n" +
			"ones stay. This is how a pool gets a new version of its program. For a worker that is down, or whose\n" +
			"process hangs, there are `magne-actors restart WORKER` and `worker kill`.\n\n" +
			"Without an argument it deploys new code to all pools. After `run PROGRAM`, that includes new and removed queues.\n\n" + workerStatus,
		Example: "  magne-actors worker restart\n  magne-actors worker restart mail/3\n  magne-actors worker restart mail",
		Args:    cobra.MaximumNArgs(1),
	}
	newRunner(e, cmd, func(ctx context.Context, l *runner, args []string) error {
		if len(args) == 0 {
			return l.rollAll(ctx)
		}
		root, err := l.client.Tree(ctx)
		if err != nil {
			return err
		}
		if slots := treeview.Slots(root, poolName(args[0])); len(slots) > 0 {
			return l.roll(ctx, poolName(args[0]), slots)
		}
		if _, err := l.client.Do(ctx, control.Command{Verb: "recycle", On: args[0]}); err != nil {
			return l.slotError(ctx, err, args[0])
		}
		return l.Print(operated{Slot: args[0], Done: "restart"}, display.Printable(args[0])+" has a new process\n")
	})
	return cmd
}

// rollAll replaces the processes of all pools.
func (l *runner) rollAll(ctx context.Context) error {
	if s, err := l.client.Status(ctx); err == nil && s.Program {
		r, err := l.client.Do(ctx, control.Command{Verb: "reload"})
		if len(r.Changes) > 0 {
			fmt.Fprint(l.Stderr, treeview.Changes(r.Changes, l.options()))
		}
		if err != nil {
			return l.reloadFailed(ctx, err)
		}
	}
	root, err := l.client.Tree(ctx)
	if err != nil {
		return err
	}
	slots := replaceable(root)
	if len(slots) == 0 {
		return exit.UsageError(errors.New("the instance has no worker processes"), "restart the instance to load new code")
	}
	done, err := l.replace(ctx, slots, func(n *supervisor.Node) string {
		if now, err := l.client.Tree(ctx); err == nil { // a restart would interrupt a worker that has come up meanwhile
			n = cmp.Or(treeview.Find(now, n.ID), n)
		}
		if n.State != treenode.Failed && n.State != treenode.Backoff && n.State != treenode.Down {
			return "recycle"
		}
		return "restart"
	})
	if err != nil {
		return err
	}
	return l.Print(operated{Slot: "pools", Done: "restart", Slots: done}, "all pools run new processes\n")
}

// replaceable returns the worker processes below n, and the parked pools, which have none.
func replaceable(n *supervisor.Node) (all []*supervisor.Node) {
	isParked := n.Kind == treenode.Pool && n.State == treenode.Failed
	if n.Kind == treenode.Slot || isParked {
		return []*supervisor.Node{n}
	}
	for _, c := range n.Children {
		all = append(all, replaceable(c)...)
	}
	return all
}

// roll replaces the processes of a pool.
func (l *runner) roll(ctx context.Context, pool string, slots []*supervisor.Node) error {
	done, err := l.replace(ctx, slots, func(*supervisor.Node) string { return "recycle" })
	if err != nil {
		return err
	}
	return l.Print(operated{Slot: pool, Done: "restart", Slots: done}, display.Printable(pool)+": "+display.Count(len(done), "worker")+" with a new process\n")
}

// replace sends a command to one node after the other. It skips those that autoscaling has removed meanwhile.
func (l *runner) replace(ctx context.Context, nodes []*supervisor.Node, verb func(*supervisor.Node) string) (done []string, err error) {
	for _, n := range nodes {
		switch _, err := l.client.Do(ctx, control.Command{Verb: verb(n), On: n.ID}); {
		case errors.Is(err, control.ErrNotFound):
		case err != nil:
			return nil, l.refused(fmt.Errorf("%d of %d processes were replaced: %w", len(done), len(nodes), err), n.ID)
		default:
			done = append(done, n.ID)
		}
	}
	return done, nil
}

func newWorkerKillCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "kill WORKER",
		Short: "Kill a worker process, with all that it has started",
		Long: "kill ends the process of a worker, and those that it has started, at once. Its supervisor starts another\n" +
			"one, and the jobs that it ran run again, as after a crash.\n\n" + workerStatus,
		Example: "  magne-actors worker kill mail/3",
		Args:    term.Exactly("a worker"),
	}
	newRunner(e, cmd, func(ctx context.Context, l *runner, args []string) error {
		if _, err := l.client.Do(ctx, control.Command{Verb: "kill", On: args[0]}); err != nil {
			return l.slotError(ctx, err, args[0])
		}
		return l.Print(operated{Slot: args[0], Done: "kill"}, display.Printable(args[0])+" is killed\n")
	})
	return cmd
}

// slotError converts the error of a worker command. If the worker does not exist, the hint suggests
// similar ids.
func (l *runner) slotError(ctx context.Context, err error, slot string) error {
	if errors.Is(err, control.ErrNotFound) {
		return l.notFound(ctx, err, slot)
	}
	return l.refused(err, slot)
}
