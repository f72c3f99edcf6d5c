package instancecmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/treeview"
)

func NewTasksCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "tasks",
		Short: "List the running jobs of an instance",
		Long: "tasks lists the jobs that run: their names, the ids of their messages, on which worker, for how long,\n" +
			"and which attempt it is. Those that wait are counted by ps and tree. It works even if actors are blocked.\n\n" +
			"Exit status: 0 ok, 3 the instance or one of its replicas does not answer.",
		Example: "  magne-actors tasks\n  magne-actors tasks -w\n  magne-actors tasks -o json",
		Args:    term.NoArgs,
	}
	newRunner(e, cmd, func(ctx context.Context, l *runner, _ []string) error {
		list, err := l.client.Tasks(ctx)
		incomplete, isIncomplete := errors.AsType[control.IncompleteError](err)
		if err != nil && !isIncomplete {
			return err
		}
		if err := l.Print(list, treeview.Tasks(list, time.Now(), l.options())); err != nil || !isIncomplete {
			return err
		}
		fmt.Fprintf(l.Stderr, "warning: jobs may be missing, because %v; try again, or see `magne-actors tree`\n", incomplete)
		return exit.Silent(exit.CodeUnreachable) // unlike an error with a message, this does not end --watch
	}).orAll(cmd, tasksOfAll).watched(cmd)
	return cmd
}
