package instancecmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/exit"
)

// canceled is what cancel prints with -o json.
type canceled struct {
	ID        string `json:"id"`
	Cancelled int    `json:"cancelled"` // tasks
}

func NewCancelCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cancel TASK",
		Short: "Cancel a task that a running instance runs",
		Long: "cancel ends the context of the running tasks with that id, which tasks shows; in a worker process the\n" +
			"task is told, and its process killed if that does not help. The message goes to the dead-letter queue\n" +
			"with the reason cancelled, and is not retried. A task that heeds no context runs on. With --all a task that\n" +
			"waits or is delayed is cancelled, too: it is not begun, whichever instance it comes to.\n\n" +
			"Exit status: 0 it is told, 1 it cannot be, 2 no such task runs, 3 no instance answers.",
		Example: "  magne-actors tasks\n  magne-actors cancel 6f1c3a52-9d0e-4c55-a0f1-2f6f3a3f7a1e\n  magne-actors cancel mail#17",
		Args:    term.Exactly("the id of a task"),
	}
	look(e, cmd, func(ctx context.Context, l *looker, args []string) error {
		id := args[0]
		r, err := l.client.Do(ctx, control.Order{Verb: "cancel", On: id})
		switch {
		case errors.Is(err, control.ErrNotFound), err == nil && r.Cancelled == 0:
			return exit.UsageError(errors.New("no task that runs has the id "+display.Printable(id)), "magne-actors tasks lists those that run; with --all, cancel finds one that waits or is elsewhere")
		case errors.Is(err, control.ErrUnreachable), errors.Is(err, control.ErrNotOffered):
			return err
		case err != nil:
			return exit.Failed(exit.CodeError, err, "magne-actors tasks says what runs")
		}
		return l.Print(canceled{id, r.Cancelled}, fmt.Sprintf("%s is cancelled: %s\n", display.Printable(id), display.Count(r.Cancelled, "task")))
	}).orAll(cmd, cancelOfAll(cmd), "for", "until")
	return cmd
}
