package queuecmd_test

import (
	"fmt"
	"os"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/queuecmd"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
)

func Example() {
	cmd := queuecmd.NewQueueCmd(&term.Env{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr})
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs([]string{"list", "--url", "amqp://mq/"})
	fmt.Println(cmd.Execute())
	// Output: without a configuration there are no pools, and AMQP cannot list the queues of a broker
}
