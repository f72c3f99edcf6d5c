package instancecmd

import (
	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
)

// NewWorkerCmd is the parent of the commands for worker processes.
func NewWorkerCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "worker",
		Short: "Manage the worker processes of a running instance",
		Long: "worker has the commands for worker processes: those of pools with mode process, and a check of\n" +
			"whether a program follows the worker protocol.",
		Example: "  magne-actors worker check -- python3 worker.py\n  magne-actors worker restart mail/3",
		Args:    term.NoSuchCommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newWorkerCheckCmd(e))
	cmd.AddCommand(workerOps(e)...)
	cmd.AddCommand(newWorkerExampleCmd())
	return cmd
}

// workerOps are the subcommands of worker that act on the processes of a running
// instance.
func workerOps(e *term.Env) []*cobra.Command {
	return []*cobra.Command{newWorkerSignalCmd(e), newWorkerRestartCmd(e), newWorkerKillCmd(e)}
}
