package instancecmd_test

import (
	"os"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/instancecmd"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
)

func Example() {
	e := &term.Env{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stdout}
	cmd := instancecmd.NewScaleCmd(e)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs([]string{"mail", "0"})
	e.Report(cmd.Execute())
	// Output:
	// magne-actors: 0 is not a valid number of workers
	//   write a number of at least 1; use pause to stop a pool from consuming
}
