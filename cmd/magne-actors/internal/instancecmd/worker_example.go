package instancecmd

import (
	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/builtin"
	"github.com/magne-actors/magne-actors/sdk/child"
	"github.com/magne-actors/magne-actors/task"
)

func newWorkerExampleCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "example",
		Short: "Run the example worker of the file that init writes",
		Long: "example is a worker process with one task, hello, which returns its positional arguments. It is the\n" +
			"process.command of the file that init writes, so that this file runs with nothing else installed.",
		Example: "  magne-actors worker check -- magne-actors worker example",
		Args:    term.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			echo, err := builtin.New("echo")
			if err != nil {
				return err
			}
			mux := task.NewMux()
			mux.Handle("hello", echo)
			return child.Serve(cmd.Context(), mux, child.Options{Concurrency: 10})
		},
	}
}
