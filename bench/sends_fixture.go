package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// sendsConfig has a pool with records. It is paused, so that no job competes with the next measurement.
const sendsConfig = `version: 1
broker: {embedded: {listen: %q}}
control: {socket: ./magne.sock}
pools:
  work: {store: true, tasks: {echo: {builtin: echo}}}
`

// checkout is an instance and a sender for each language, all from one copy of the repository.
type checkout struct {
	root, dir string
	programs  processGroup
	senders   map[string]timedSender // by language
}

// timedSender is apps/sends.py or apps/sends.js. It reads a way of sending and a number of calls from each line, and
// replies with the milliseconds of one call.
type timedSender struct {
	requests io.Writer
	replies  io.Reader
}

func (c *checkout) start(ctx context.Context, v *environment, languages []string) (err error) {
	if c.dir, err = os.MkdirTemp(v.dir, "checkout-"); err != nil {
		return err
	}
	build := exec.CommandContext(ctx, "go", "build", "-o", c.dir, "./cmd/magne-actors")
	build.Dir = c.root
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build magne-actors in %s: %w\n%s", c.root, err, out)
	}
	address, err := testenv.FreeAddress()
	if err != nil {
		return err
	}
	if err := c.startInstance(ctx, address); err != nil {
		return err
	}
	c.senders = map[string]timedSender{}
	for _, language := range languages {
		if err := c.startSender(ctx, v, language, address); err != nil {
			return err
		}
	}
	return nil
}

func (c *checkout) startInstance(ctx context.Context, address string) error {
	if err := os.WriteFile(filepath.Join(c.dir, "magne.yaml"), fmt.Appendf(nil, sendsConfig, address), 0o600); err != nil {
		return err
	}
	command := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, filepath.Join(c.dir, "magne-actors"), args...)
		cmd.Dir = c.dir
		return cmd
	}
	if err := c.programs.start(command("run")); err != nil {
		return err
	}
	deadline := time.Now().Add(bootLimit)
	for command("status").Run() != nil || command("pause", "work").Run() != nil {
		if time.Now().After(deadline) || ctx.Err() != nil {
			return fmt.Errorf("the instance of %s is not healthy after %v", c.root, bootLimit)
		}
		<-time.After(50 * time.Millisecond)
	}
	return nil
}

func (c *checkout) startSender(ctx context.Context, v *environment, language, address string) error {
	line := map[string]string{"python": "python3 sends.py", "node": "node sends.js"}[language]
	cmd, err := v.command(ctx, line, []string{"BENCH_URL=amqp://guest:guest@" + address + "/"})
	if err != nil {
		return err
	}
	cmd.Env = append(cmd.Env, "PYTHONPATH="+filepath.Join(c.root, "sdk", "python"), "BENCH_NODE_SDK="+filepath.Join(c.root, "sdk", "node"),
		"NODE_PATH="+v.nodeModules()+":"+os.Getenv("NODE_PATH"),
		"PYTHONPYCACHEPREFIX="+c.dir) // so that no checkout is changed
	var s timedSender
	if s.requests, err = cmd.StdinPipe(); err != nil {
		return err
	}
	if s.replies, err = cmd.StdoutPipe(); err != nil {
		return err
	}
	c.senders[language] = s
	return c.programs.start(cmd)
}

// measure returns the mean time of some calls in milliseconds.
func (c *checkout) measure(language, way string, calls int) (ms float64, err error) {
	s := c.senders[language]
	if _, err = fmt.Fprintln(s.requests, way, calls); err == nil {
		_, err = fmt.Fscanln(s.replies, &ms)
	}
	if err != nil {
		return 0, errors.Join(fmt.Errorf("the %s sender of %s has ended: %w", language, c.root, err), c.programs.check())
	}
	return ms, nil
}

func (c *checkout) close() { c.programs.kill() }
