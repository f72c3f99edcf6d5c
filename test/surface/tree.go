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

// tree is a source tree and the magne-actors binary built from it.
type tree struct {
	dir     string
	scratch string // temporary directory that close removes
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

// empty returns an empty directory in which to run commands.
func (t *tree) empty() string { return filepath.Join(t.scratch, "empty") }

// command returns a magne-actors command that inherits only PATH from the caller's environment.
func (t *tree) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, t.program, args...)
	cmd.Dir = t.empty()
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.empty(), "EDITOR=true"}
	cmd.WaitDelay = 10 * time.Second
	return cmd
}

// outputs runs the commands concurrently, about one per CPU, and returns the stdout of each. It
// returns an error if any of them fails.
func outputs(cmds ...*exec.Cmd) ([]string, error) {
	texts, states, err := runAll(cmds)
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

// runAll is like outputs, but returns the exit statuses instead of treating a non-zero one as an
// error.
func runAll(cmds []*exec.Cmd) (texts []string, states []int, err error) {
	ahead := runtime.NumCPU()
	for i := range len(cmds) + ahead {
		if i < len(cmds) {
			cmds[i].Stdout = new(bytes.Buffer)
			cmds[i].Stderr = new(bytes.Buffer)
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
