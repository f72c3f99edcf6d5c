package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"
)

// tree is a source tree with its program.
type tree struct {
	dir     string
	scratch string // removed by close
	program string
}

// newTree builds the program of the tree.
func newTree(ctx context.Context, dir string) (*tree, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	scratch, err := os.MkdirTemp("", "magne-surface-")
	if err != nil {
		return nil, err
	}
	t := &tree{dir: dir, scratch: scratch, program: filepath.Join(scratch, "magne-actors")}
	if err := os.Mkdir(t.empty(), 0o700); err != nil {
		t.close()
		return nil, err
	}
	build := exec.CommandContext(ctx, "go", "build", "-buildvcs=false", "-o", t.program, "./cmd/magne-actors")
	build.Dir = dir
	if _, err := outputs(build); err != nil {
		t.close()
		return nil, err
	}
	return t, nil
}

func (t *tree) close() { os.RemoveAll(t.scratch) }

// empty is a directory without files, in which commands run.
func (t *tree) empty() string { return filepath.Join(t.scratch, "empty") }

// command is the program with arguments. Nothing of the caller's environment reaches it.
func (t *tree) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, t.program, args...)
	cmd.Dir = t.empty()
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.empty(), "EDITOR=true"}
	cmd.WaitDelay = 10 * time.Second
	return cmd
}

// goTool is the go command in the tree.
func (t *tree) goTool(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = t.dir
	return cmd
}

// outputs runs commands, as many at a time as there are processors, and returns what
// each of them has written to stdout. It is an error when one of them fails.
func outputs(cmds ...*exec.Cmd) ([]string, error) {
	texts, states, err := finish(cmds)
	if err != nil {
		return nil, err
	}
	for i, status := range states {
		if status != 0 {
			errs, _ := cmds[i].Stderr.(*bytes.Buffer)
			return nil, fmt.Errorf("%s: exit status %d: %s", strings.Join(cmds[i].Args, " "), status, errs)
		}
	}
	return texts, nil
}

// finish is outputs for commands that may fail: it returns their exit statuses.
func finish(cmds []*exec.Cmd) (texts []string, states []int, err error) {
	ahead := runtime.NumCPU()
	for i := range len(cmds) + ahead {
		if i < len(cmds) {
			cmds[i].Stdout, cmds[i].Stderr = new(bytes.Buffer), new(bytes.Buffer)
			err = errors.Join(err, cmds[i].Start())
		}
		if i < ahead || cmds[i-ahead].Process == nil {
			continue
		}
		cmd := cmds[i-ahead]
		if _, failed := errors.AsType[*exec.ExitError](cmd.Wait()); failed && cmd.ProcessState.ExitCode() < 0 {
			err = errors.Join(err, fmt.Errorf("%s: %s", strings.Join(cmd.Args, " "), cmd.ProcessState))
		}
		texts = append(texts, cmd.Stdout.(*bytes.Buffer).String())
		states = append(states, cmd.ProcessState.ExitCode())
	}
	return texts, states, err
}
