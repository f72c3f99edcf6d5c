package main

import (
	"context"
	"io"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/instancecmd"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/queuecmd"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/runcmd"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/setupcmd"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// run is the whole program. It blocks until the command has ended, and returns the exit status. The
// end of ctx starts a graceful shutdown, as SIGTERM does.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	e := &term.Env{Stdin: stdin, Stdout: stdout, Stderr: stderr, Output: term.Choice{Words: []string{"text", "json"}, Word: "text"}}
	root := newRoot(e) //nolint:contextcheck // the commands use cmd.Context() when they run
	started := false   // set once the flags and arguments are valid and the command runs
	noteStart(root, &started)
	root.SetArgs(runcmd.SeparateAppFlags(root, args))
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(ctx)
	if err != nil && cmd == root && len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		err = term.NoSuchCommand(root, args) // an unknown command matters more than its unknown flags
	}
	if err != nil && !started {
		err = exit.UsageError(err, "try: %s --help", cmd.CommandPath())
	}
	return e.Report(err)
}

// newRoot assembles the commands.
func newRoot(e *term.Env) *cobra.Command {
	root := &cobra.Command{
		Use:   "magne-actors",
		Short: "Run jobs from AMQP queues under a supervision tree",
		Long: "magne-actors is a task queue. It takes jobs from its embedded broker or from RabbitMQ,\n" +
			"and runs them on workers that it supervises. Delivery is at-least-once: a job can run again\n" +
			"after a crash or a lost connection, so make tasks idempotent (docs/idempotency.md).\n\n" +
			"Exit status: 0 ok, 1 error, 2 usage or configuration, 3 unreachable,\n" +
			"70 the root supervisor gave up, 75 temporary failure, try again.",
		Example: "  magne-actors run tasks:worker\n  magne-actors init\n  magne-actors check\n  magne-actors run",
		Args:    term.NoSuchCommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },

		Version:       term.BuildOf(debug.ReadBuildInfo()).String(),
		SilenceErrors: true,
		SilenceUsage:  true,

		SuggestionsMinimumDistance: 2,
		// Our own completion command replaces cobra's, to have -o and an example.
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	cobra.EnableCommandSorting = false // list the most common commands first
	root.SetVersionTemplate("{{.Version}}\n")
	root.PersistentFlags().VarP(&e.Output, "output", "o", "output format: "+e.Output.List())
	term.Complete(root, "output", e.Output.Words)
	group(root, "Set up and run", setupcmd.NewInitCmd(e), setupcmd.NewCheckCmd(e), runcmd.NewRunCmd(e), runcmd.NewCeleryCmd(e), runcmd.NewDramatiqCmd(e), runcmd.NewBrokerCmd(e),
		setupcmd.NewDoctorCmd(e), setupcmd.NewTopologyCmd(e))
	group(root, "Look at a running instance", instancecmd.NewStatusCmd(e), instancecmd.NewWhyCmd(e), instancecmd.NewUICmd(e), instancecmd.NewTreeCmd(e), instancecmd.NewTopCmd(e),
		instancecmd.NewPsCmd(e), instancecmd.NewTasksCmd(e), instancecmd.NewLogsCmd(e), instancecmd.NewEventsCmd(e), instancecmd.NewInspectCmd(e))
	group(root, "Change a running instance", instancecmd.NewDiffCmd(e), instancecmd.NewReloadCmd(e), instancecmd.NewStopCmd(e), instancecmd.NewRestartCmd(e),
		instancecmd.NewScaleCmd(e), instancecmd.NewLimitCmd(e), instancecmd.NewPauseCmd(e), instancecmd.NewResumeCmd(e), instancecmd.NewCancelCmd(e), instancecmd.NewWorkerCmd(e),
		instancecmd.NewThrottleCmd(e))
	group(root, "Messages", queuecmd.NewPublishCmd(e), instancecmd.NewJobCmd(e), instancecmd.NewScheduleCmd(e), queuecmd.NewDelayedCmd(e), queuecmd.NewDlqCmd(e), queuecmd.NewQueueCmd(e), queuecmd.NewMigrateCmd(e),
		queuecmd.NewBackupCmd(e), queuecmd.NewSpoolCmd(e), queuecmd.NewOutboxCmd(e))
	root.AddCommand(setupcmd.NewSchemaCmd(e), newVersionCmd(e), newCompletionCmd(e), newManCmd(e))
	narrow(root)
	each(root, completeNames)
	return root
}

// noteStart makes every command record that it has started, because any error before that is a usage
// error. It also refuses flags with an empty value.
func noteStart(cmd *cobra.Command, started *bool) {
	if runE := cmd.RunE; runE != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			*started = true
			if err := term.RejectEmptyFlags(cmd); err != nil {
				return err
			}
			return runE(cmd, args)
		}
	}
	for _, c := range cmd.Commands() {
		noteStart(c, started)
	}
}
