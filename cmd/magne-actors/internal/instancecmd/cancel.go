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
	Cancelled int    `json:"cancelled"` // number of cancelled tasks
}

func NewCancelCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cancel TASK",
		Short: "Cancel a running task",
		Long: "cancel cancels the context of the running tasks with this id (see `tasks`). In a worker process the task\n" +
			"is notified, and the process is killed if the task does not stop. The message goes to the dead-letter queue\n" +
			"with the reason cancelled, and is not retried. A task that ignores its context keeps running. With --all a\n" +
			"queued or delayed task is cancelled too: no instance will start it.\n\n" +
			"Exit status: 0 cancelled, 1 failed, 2 no such task is running, 3 no instance answers.",
		Example: "  magne-actors tasks\n  magne-actors cancel 6f1c3a52-9d0e-4c55-a0f1-2f6f3a3f7a1e\n  magne-actors cancel mail#17",
		Args:    term.Exactly("the id of a task"),
	}
	newRunner(e, cmd, func(ctx context.Context, l *runner, args []string) error {
		id := args[0]
		r, err := l.client.Do(ctx, control.Command{Verb: "cancel", On: id})
		switch {
		case errors.Is(err, control.ErrNotFound), err == nil && r.Cancelled == 0:
			return exit.UsageError(errors.New("no running task has the id "+display.Printable(id)), "magne-actors tasks lists the running tasks; use --all for a task that is queued or on another instance")
		case errors.Is(err, control.ErrUnreachable), errors.Is(err, control.ErrNotOffered):
			return err
		case err != nil:
			return exit.Failed(exit.CodeError, err, "magne-actors tasks lists the running tasks")
		}
		return l.Print(canceled{id, r.Cancelled}, fmt.Sprintf("%s is cancelled: %s\n", display.Printable(id), display.Count(r.Cancelled, "task")))
	}).orAll(cmd, cancelOfAll(cmd), "for", "until")
	return cmd
}
