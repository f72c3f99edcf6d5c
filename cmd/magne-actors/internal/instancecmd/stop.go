package instancecmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/exit"
)

// stopped is what stop prints with -o json.
type stopped struct {
	PID int `json:"pid"`
}

func NewStopCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "stop",
		Short: "Stop a running instance",
		Long: "stop has a running instance of this machine take no more deliveries and finish its running tasks, as\n" +
			"the signal TERM does, and returns when it has ended. What has not finished after `shutdown` returns to\n" +
			"its queue.\n\n" +
			"Exit status: 0 it has ended, 1 it cannot be told to, 2 usage, 3 no instance answers.",
		Example: "  magne-actors stop\n  magne-actors stop -c /etc/magne/magne.yaml",
		Args:    term.NoArgs,
	}
	look(e, cmd, func(ctx context.Context, l *looker, _ []string) error {
		if l.client.Address != "" {
			return exit.UsageError(errors.New("--address: an instance is stopped where it runs"), "run `magne-actors stop` there")
		}
		s, err := l.client.Status(ctx)
		if err != nil {
			return err
		}
		p, err := os.FindProcess(s.PID)
		if err == nil {
			err = p.Signal(syscall.SIGTERM)
		}
		for err == nil && ctx.Err() == nil {
			pass(ctx, 20*time.Millisecond)
			err = p.Signal(syscall.Signal(0))
		}
		switch {
		case err == nil:
			return exit.Failed(exit.CodeError, fmt.Errorf("the instance with pid %d is still stopping", s.PID), "magne-actors tree shows what runs")
		case !errors.Is(err, os.ErrProcessDone):
			return exit.Failed(exit.CodeError, fmt.Errorf("stop the process %d: %w", s.PID, err), "is it of another user, or in a container?")
		}
		return l.Print(stopped{s.PID}, fmt.Sprintf("stopped (pid %d)\n", s.PID))
	})
	return cmd
}
