package instancecmd

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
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
