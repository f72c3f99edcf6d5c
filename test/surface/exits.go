package main

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
)

// mistakes are command lines, mostly invalid, whose exit status is recorded. They run in an empty
// directory, without an instance or broker.
var mistakes = []string{
	"",
	"version",
	"nonsense",
	"check",
	"check --nonsense",
	"init magne.yaml extra",
	"run",
	"publish task",
	"publish --url amqp://127.0.0.1:1/ --queue q task",
	"queue list --url amqp://127.0.0.1:1/ q",
	"queue purge --url amqp://127.0.0.1:1/ q",
	"dlq list",
	"doctor",
	"topology plan",
	"broker fsck none",
	"broker status",
	"tree",
	"tree --socket none.sock",
	"tree --address nowhere",
	"ps",
	"status",
	"inspect node",
	"why node",
	"events",
	"logs",
	"tasks",
	"restart node",
	"scale pool 1",
	"limit pool high=1",
	"pause pool",
	"resume pool",
	"cancel task",
	"reload",
	"diff",
	"worker kill pool/1",
	"worker check -- none",
}

// exits adds the exit status of each command line in mistakes to the snapshot.
func exits(ctx context.Context, t *tree, s snapshot) error {
	cmds := make([]*exec.Cmd, len(mistakes))
	for i, line := range mistakes {
		cmds[i] = t.command(ctx, strings.Fields(line)...)
	}
	_, states, err := runAll(cmds)
	if err != nil {
		return err
	}
	var b strings.Builder
	for i, line := range mistakes {
		fmt.Fprintf(&b, "%s: %d\n", strings.TrimSpace("magne-actors "+line), states[i])
	}
	s["exits.txt"] = b.String()
	return nil
}
