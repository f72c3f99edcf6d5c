package setupcmd_test

import (
	"os"
	"strings"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/setupcmd"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
)

func Example() {
	file := strings.NewReader("{version: 1, broker: {url: 'amqps://mq/'}, pools: {mail: {tasks: {send: {builtin: echo}}}}}")
	cmd := setupcmd.NewCheckCmd(&term.Env{Stdin: file, Stdout: os.Stdout, Stderr: os.Stderr})
	cmd.SetArgs([]string{"-c", "-"})
	_ = cmd.Execute()
	// Output:
	// stdin: ok, 1 pool, broker amqps://mq/
	// POOL  QUEUE  CODEC  MODE       WORKERS  SLOTS  HIGH  LOW  TIMEOUT  TASKS
	// mail  mail   json   coroutine  10       1      10    9    none     send
}
