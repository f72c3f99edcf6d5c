package instancecmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// canceled is what cancel prints with -o json.
type canceled struct {
	ID        string `json:"id"`
	Cancelled int    `json:"cancelled"` // number of cancelled tasks
}

func NewCancelCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cancel ID",
		Short: "Cancel a running job",
		Long: "cancel cancels the context of the running jobs with this id (see `tasks`). In a worker process the job\n" +
			"is notified, and the process is killed if the job does not stop. The message goes to the dead-letter queue\n" +
			"with the reason cancelled, and is not retried. A job that ignores its context keeps running.\n\n" +
			"With job records, use `job cancel`, which also stops a job that is queued, delayed or on another instance.\n" +
			"--all does the same, and in pools without records it keeps the job from starting for 7 days. With --for or\n" +
			"--until, a job that has no record yet is cancelled only for that time.\n\n" +
			"Exit status: 0 cancelled, 1 failed, 2 no such job is running or waiting, 3 no instance answers.",
		Example: "  magne-actors tasks\n  magne-actors cancel 6f1c3a52-9d0e-4c55-a0f1-2f6f3a3f7a1e\n  magne-actors cancel mail#17",
		Args:    term.Exactly("the id of a job"),
	}
	newRunner(e, cmd, func(ctx context.Context, l *runner, args []string) error {
		id := args[0]
		r, err := l.client.Do(ctx, control.Command{Verb: "cancel", On: id})
		switch {
		case errors.Is(err, control.ErrNotFound), err == nil && r.Cancelled == 0:
			return exit.UsageError(errors.New("no running job has the id "+display.Printable(id)), "magne-actors tasks lists the running jobs; for a job that is queued, delayed or on another instance, use `magne-actors job cancel ID`, or --all if its pool keeps no records")
		case errors.Is(err, control.ErrUnreachable), errors.Is(err, control.ErrNotOffered):
			return err
		case err != nil:
			return exit.Failed(exit.CodeError, err, "it is safe to run the command again; magne-actors tasks lists the running jobs")
		}
		return l.Print(canceled{id, r.Cancelled}, fmt.Sprintf("%s is cancelled: %s\n", display.Printable(id), display.Count(r.Cancelled, "job")))
	}).orAll(cmd, cancelOfAll(cmd), "for", "until")
	return cmd
}
