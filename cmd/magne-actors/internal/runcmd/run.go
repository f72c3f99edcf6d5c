package runcmd

import (
	"context"
	"errors"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/server"
	"github.com/magne-actors/magne-actors/internal/server/multiproc"
)

func NewRunCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Consume tasks and run them",
		Long: "run consumes the queues of a configuration and runs their tasks until it is told to stop.\n" +
			"With `processes` above 1 it runs so many copies of itself, and shows them as one instance.\n" +
			"The log goes to stderr: text on a terminal, JSON lines otherwise, or as -o says.\n\n" +
			"Signals: TERM or INT stops warm (no new deliveries, running tasks may finish for `shutdown`,\n" +
			"the rest returns to its queue, exit 0); a second one stops cold (everything is cancelled and\n" +
			"handed back, exit 1 within 2 s); QUIT stops cold at once with a dump of the tree and the goroutines;\n" +
			"HUP reads the configuration again, as `magne-actors reload` does; when the terminal that run was\n" +
			"started on is closed, it stops warm.\n\n" +
			"Without broker.url the broker is embedded in this process: it keeps its queues in broker.embedded.dir,\n" +
			"listens at broker.embedded.listen for other programs, and ends last. With broker.url, a broker that is\n" +
			"not there yet is waited for; one that refuses the credentials ends run.",
		Example: "  magne-actors run -c magne.yaml\n  MAGNE_BROKER_URL=amqp://mq:5672/ magne-actors run -o json",
		Args:    connect.NoFile,
	}
	file := connect.AddConfigFlag(cmd)
	level := addLogLevel(cmd)
	cmd.Flags().Bool(server.ScreenFlag, false, "")
	_ = cmd.Flags().MarkHidden(server.ScreenFlag) // it is there
	burst := cmd.Flags().Bool("burst", false, "end with exit status 0 when the queues are empty and nothing is running")
	watch := cmd.Flags().Bool("watch", false, "reload when the configuration file changes; an invalid file changes nothing")
	cmd.RunE = logging(e, level, func(ctx context.Context, log *slog.Logger) error {
		o := server.Options{File: *file, Burst: *burst, Logger: log}
		if *watch && *file == "-" {
			return exit.UsageError(errors.New("--watch needs a file, and the configuration comes from stdin"), "name the file with -c")
		}
		if *watch { // before the file is read, so that no change is missed
			o.Changes = config.Watch(ctx, *file)
		}
		return runInstance(ctx, e, o)
	})
	return cmd
}

// runInstance loads a configuration and runs its instance. o has what the flags have set.
func runInstance(ctx context.Context, e *term.Env, o server.Options) error {
	o.Signals = server.CatchSignals()
	stdin, err := connect.Stdin(e, o.File)
	if err != nil {
		return err
	}
	if o.Config, err = connect.Load(e, o.File); err != nil {
		return err
	}
	if multiproc.Number() == 0 { // a replica leaves the warnings to its parent
		connect.Warn(e, o.Config)
	}
	if screen, ok := o.Logger.Handler().(*console); ok {
		o.Summarize = screen.summarize
	}
	o.Socket, o.Stderr, o.Source = connect.SocketOf(o.Config), e.Stderr, connect.Told(o.File, stdin, os.Environ(), false)
	return server.Run(ctx, o)
}
