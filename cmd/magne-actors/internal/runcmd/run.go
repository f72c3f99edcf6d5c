package runcmd

import (
	"context"
	"errors"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/multiproc"
	"github.com/magne-actors/magne-actors/internal/program/server"
	"github.com/magne-actors/magne-actors/internal/workdir"
)

const runHelp = "run consumes queues and runs their jobs until it is stopped. The log goes to stderr: text on a terminal\n" +
	"and JSON lines otherwise, unless -o says which.\n\n" +
	"PROGRAM is a worker in Python (tasks:worker or tasks.py, followed by any other modules with tasks) or in\n" +
	"Node.js (worker.js or worker.ts), and needs no configuration. Each queue of its tasks gets a pool that\n" +
	"keeps job records and retries for about a day, and `magne-actors ui` shows them. The variables\n" +
	"MAGNE_BROKER_URL and MAGNE_STORE_URL select RabbitMQ and PostgreSQL, and MAGNE_OUTBOX_URL adds an outbox.\n\n" +
	"Without PROGRAM, run reads a configuration file. With `processes` above 1 it starts that many replicas\n" +
	"of itself and presents them as one instance.\n\n" +
	"SIGTERM or SIGINT starts a graceful shutdown: run stops consuming, gives running jobs up to `shutdown`\n" +
	"to finish, requeues the rest and exits with 0. Closing its terminal does the same.\n\n" +
	"A second signal forces the shutdown: run cancels and requeues all jobs, and exits with 1 within 2 s.\n" +
	"SIGQUIT forces it immediately, and prints the supervision tree and all goroutines.\n\n" +
	"SIGHUP reloads the configuration, as `magne-actors reload` does.\n\n" +
	"Without broker.url, run uses the embedded broker, which stores its queues in broker.embedded.dir and\n" +
	"accepts other programs at broker.embedded.listen. With broker.url, run waits for a broker that is\n" +
	"unreachable, and exits if the broker refuses the credentials."

func NewRunCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "run [PROGRAM]",
		Short:   "Consume jobs and run them",
		Long:    runHelp,
		Example: "  magne-actors run tasks:worker --watch\n  magne-actors run worker.js\n  magne-actors run -c magne.yaml\n  MAGNE_BROKER_URL=amqp://mq:5672/ magne-actors run -o json",
	}
	program := AddProgram(e, cmd)
	file := connect.AddConfigFlag(cmd)
	level := addLogLevel(cmd)
	cmd.Flags().Bool(server.ScreenFlag, false, "")
	_ = cmd.Flags().MarkHidden(server.ScreenFlag) // the flag was just defined
	burst := cmd.Flags().Bool("burst", false, "end with exit status 0 when the queues are empty and nothing is running")
	watch := cmd.Flags().Bool("watch", false, "reload when the configuration file changes, and replace worker processes when their source files change")
	onlyPrint := cmd.Flags().Bool("print", false, "print the magne.yaml that is equivalent to PROGRAM, and exit")
	cmd.RunE = logging(e, level, func(ctx context.Context, log *slog.Logger) error {
		o := server.Options{File: *file, Burst: *burst, Logger: log}
		if *onlyPrint {
			return program.print(ctx)
		}
		o.Signals = server.CatchHangups()
		if program.Given() {
			if *watch {
				o.Changes = make(chan struct{}) // there is no file that could change
			}
			return program.run(ctx, o)
		}
		if *watch && *file == "-" {
			return exit.UsageError(errors.New("--watch needs a file, and the configuration comes from stdin"), "name the file with -c")
		}
		if *file != "-" {
			o.File = workdir.Code(*file)
		}
		if *watch { // before the file is read, so that no change is missed
			o.Changes = server.WatchFile(ctx, o.File)
		}
		return runInstance(ctx, e, o)
	})
	return cmd
}

// runInstance loads a configuration and runs its instance. o has its Signals, and what the flags have set.
func runInstance(ctx context.Context, e *term.Env, o server.Options) error {
	o.Signals.CatchAll()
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
	if screen := consoleOf(o.Logger); screen != nil {
		o.Summarize = screen.summarize
	}
	o.Socket = connect.SocketOf(o.Config)
	o.Stderr = e.Stderr
	if o.Source == nil {
		o.Source = connect.ConfigProvider(o.File, stdin, os.Environ(), false)
	}
	return server.Run(ctx, o)
}
