package main

import (
	"context"
	"io"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/message"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/operate"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/serve"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/serve/page"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/survey"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
)

// run is the program. It blocks until the command has ended, and returns the exit
// status. The end of ctx stops the command as the first TERM does.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	e := &term.Env{Stdin: stdin, Stdout: stdout, Stderr: stderr, Output: term.Choice{Words: []string{"text", "json"}, Word: "text"}}
	root := newRoot(e) //nolint:contextcheck // the commands ask cmd.Context() when they run
	started := false   // a command was found, its flags and arguments are right, and it runs
	noteStart(root, &started)
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(ctx)
	if err != nil && cmd == root && len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		err = term.NoSuchCommand(root, args) // rather than that its flags are unknown
	}
	if err != nil && !started {
		err = term.UsageError(err, "try: %s --help", cmd.CommandPath())
	}
	return e.Report(err)
}

// newRoot puts the commands together.
func newRoot(e *term.Env) *cobra.Command {
	root := &cobra.Command{
		Use:   "magne-actors",
		Short: "Run tasks from AMQP queues under a supervision tree",
		Long: "magne-actors consumes tasks from its embedded broker or from RabbitMQ, runs them on supervised\n" +
			"workers within watermarks. The guarantee is at-least-once\n" +
			"delivery: after a crash or a lost connection a task can run again, so make\n" +
			"tasks idempotent (docs/idempotency.md).\n\n" +
			"Exit status: 0 ok, 1 error, 2 usage or configuration, 3 unreachable,\n" +
			"70 the root supervisor gave up, 75 temporary failure, try again.",
		Example: "  magne-actors init\n  magne-actors check\n  magne-actors run",
		Args:    term.NoSuchCommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },

		Version:       term.BuildOf(debug.ReadBuildInfo()).String(),
		SilenceErrors: true,
		SilenceUsage:  true,

		SuggestionsMinimumDistance: 2,
		// Its place is taken by a command of ours, with -o and an example.
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	cobra.EnableCommandSorting = false // what one needs first is at the top
	root.SetVersionTemplate("{{.Version}}\n")
	root.PersistentFlags().VarP(&e.Output, "output", "o", "form of the output: "+e.Output.List())
	term.Complete(root, "output", e.Output.Words)
	group(root, "Set up and run", survey.NewInitCmd(e), survey.NewCheckCmd(e), serve.NewRunCmd(e), serve.NewCeleryCmd(e), serve.NewDramatiqCmd(e), serve.NewBrokerCmd(e),
		survey.NewDoctorCmd(e), survey.NewTopologyCmd(e))
	group(root, "Look at a running instance", operate.NewStatusCmd(e), operate.NewWhyCmd(e), page.NewUICmd(e), operate.NewTreeCmd(e), operate.NewTopCmd(e),
		operate.NewPsCmd(e), operate.NewTasksCmd(e), operate.NewLogsCmd(e), operate.NewEventsCmd(e), operate.NewInspectCmd(e))
	group(root, "Change a running instance", operate.NewDiffCmd(e), operate.NewReloadCmd(e), operate.NewStopCmd(e), operate.NewRestartCmd(e),
		operate.NewScaleCmd(e), operate.NewLimitCmd(e), operate.NewPauseCmd(e), operate.NewResumeCmd(e), operate.NewCancelCmd(e), operate.NewWorkerCmd(e),
		operate.NewThrottleCmd(e))
	group(root, "Messages", message.NewPublishCmd(e), operate.NewScheduleCmd(e), message.NewDelayedCmd(e), message.NewDlqCmd(e), message.NewQueueCmd(e), message.NewSpoolCmd(e))
	root.AddCommand(survey.NewSchemaCmd(e), newVersionCmd(e), newCompletionCmd(e), newManCmd(e))
	narrow(root)
	each(root, completeNames)
	return root
}

// noteStart has every command note that it has started: an error before that is one
// of usage. No command starts with a flag that is empty.
func noteStart(cmd *cobra.Command, started *bool) {
	if runE := cmd.RunE; runE != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			*started = true
			if err := term.Filled(cmd); err != nil {
				return err
			}
			return runE(cmd, args)
		}
	}
	for _, c := range cmd.Commands() {
		noteStart(c, started)
	}
}
