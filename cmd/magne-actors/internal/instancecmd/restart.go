package instancecmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// restarted is what restart prints with -o json.
type restarted struct {
	ID        string `json:"id"`
	Restarted bool   `json:"restarted"`
}

func NewRestartCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restart NODE",
		Short: "Restart one node of a running instance",
		Long: "restart stops a node as its supervisor would and starts it again, with the siblings that its failure\n" +
			"would restart; one that is down, failed, parked or in backoff is started at once, alone. It waits until\n" +
			"the node and its worker processes are up, for as long as their start_timeout allows. This is not counted as\n" +
			"a restart. The unsettled deliveries of a router return to its queue.\n\n" +
			"Exit status: 0 it is up, 1 it is not, 2 no such node, 3 no instance answers.",
		Example: "  magne-actors restart pool:mail\n  magne-actors restart mail/3",
		Args:    oneNode,
	}
	newRunner(e, cmd, func(ctx context.Context, l *runner, args []string) error {
		id := args[0]
		err := l.doAndWait(ctx, control.Command{Verb: "restart", On: id}, id)
		switch {
		case errors.Is(err, control.ErrNotFound):
			return l.notFound(ctx, err, id)
		case errors.Is(err, control.ErrUnreachable):
			return err
		case err != nil:
			return exit.Failed(exit.CodeError, err, "magne-actors why %s says more", id)
		}
		text := display.Printable(id) + " is up\n"
		if l.awaitFirstStarts(ctx, id) != nil || !l.becomesHealthy(ctx, id) {
			text = fmt.Sprintf("%[1]s is up, but not all of it is healthy yet: `magne-actors why %[1]s` says more\n", display.Printable(id))
		}
		return l.Print(restarted{id, true}, text)
	})
	return cmd
}

// becomesHealthy gives a restarted node a few seconds to start its children and to consume again. It
// reports true if the node cannot be inspected, because the restart itself has succeeded.
func (l *runner) becomesHealthy(ctx context.Context, id string) bool {
	for until := time.Now().Add(3 * time.Second); time.Now().Before(until); sleep(ctx, 50*time.Millisecond) {
		if n, err := l.client.Inspect(ctx, id); err != nil || control.TreeHealth(n) == control.Healthy {
			return true
		}
	}
	return false
}
