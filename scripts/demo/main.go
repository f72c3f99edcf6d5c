// Command demo is `make demo`, which builds it and magne-actors into one directory. It starts
// magne-actors with the embedded broker and a pool of worker processes, and shows a retry, a worker
// crash and the supervision tree. It removes its files when it ends.
//
// The worker processes are this same program; see worker.go.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

const configuration = `version: 1
broker:
  embedded: {listen: %q}
control: {socket: ./magne.sock}
pools:
  work:
    mode: process
    workers: %d
    process: {command: [%q]}
`

const workers, resizes = 3, 50

func main() {
	run := demo
	if os.Getenv("MAGNE_PROTO") != "" { // started by magne-actors as a worker
		run = serveTasks
	}
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

func demo(ctx context.Context) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGPIPE)
	defer stop()
	dir, err := os.MkdirTemp("", "magne-demo-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	self, err := os.Executable()
	if err != nil {
		return err
	}
	p := project{dir, self}
	if err := p.create(); err != nil {
		return err
	}
	fmt.Printf("\n1. Start the embedded broker and a pool of %d worker processes.\n\n$ magne-actors run &\n", workers)
	summary, err := p.run(ctx)
	if err == nil {
		fmt.Printf("\nSummary: %v.\nNext: docs/tutorial.md\n", summary)
	}
	return err
}

// run starts the instance, runs the steps, and waits for the instance to exit.
func (p project) run(ctx context.Context) (counts, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	instance := p.command(ctx, "run", "-o", "text")
	instance.Cancel = func() error { return instance.Process.Signal(syscall.SIGTERM) }
	instance.WaitDelay = 10 * time.Second
	log, err := instance.StderrPipe()
	if err == nil {
		err = instance.Start()
	}
	if err != nil {
		return counts{}, err
	}
	// Goroutines: one reads the log until the instance exits.
	exited := make(chan error, 1)
	go func() {
		all := printFailures(log)
		err := instance.Wait()
		if err != nil {
			err = fmt.Errorf("magne-actors run: %w; its log:\n%s", err, all)
			cancel()
		}
		exited <- err
	}()
	summary, err := p.steps(ctx)
	if err != nil {
		cancel()
	}
	return summary, errors.Join(err, <-exited)
}

// printFailures prints the log lines about failed attempts and lost workers, and returns the
// whole log.
func printFailures(log io.Reader) string {
	var all strings.Builder
	for lines := bufio.NewScanner(log); lines.Scan(); {
		line := lines.Text()
		fmt.Fprintln(&all, line)
		if strings.Contains(line, "attempt failed") || strings.Contains(line, "worker process lost") {
			fmt.Println("  log:", line)
		}
	}
	return all.String()
}

// project is a directory with a magne.yaml.
type project struct {
	dir  string
	self string // the path of this program
}

func (p project) create() error {
	l, err := net.Listen("tcp", "127.0.0.1:0") // port 5672 may belong to a RabbitMQ
	if err != nil {
		return err
	}
	l.Close()
	return os.WriteFile(filepath.Join(p.dir, "magne.yaml"), fmt.Appendf(nil, configuration, l.Addr().String(), workers, p.self), 0o600)
}

// command leaves out the user's MAGNE_ variables, which could point the demo at a real broker.
func (p project) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(filepath.Dir(p.self), "magne-actors"), args...)
	cmd.Dir = p.dir
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "MAGNE_") {
			cmd.Env = append(cmd.Env, variable)
		}
	}
	return cmd
}

// show prints an explanation and a command, and runs the command.
func (p project) show(ctx context.Context, explanation, args string) error {
	fmt.Printf("\n%s\n\n$ magne-actors %s\n", explanation, args)
	cmd := p.command(ctx, strings.Fields(args)...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("magne-actors %s: %w", args, errors.Join(err, ctx.Err()))
	}
	return nil
}

// steps runs the commands that follow the start, and returns the instance's final counts.
func (p project) steps(ctx context.Context) (counts, error) {
	var c counts
	for _, step := range []struct {
		succeeded         int64 // tasks that must have succeeded before this step
		explanation, args string
	}{
		{0, "2. Send jobs.", fmt.Sprintf("publish -n %d resize cat.png", resizes)},
		{resizes, "3. This job fails on its first attempt. It is retried after a short wait.", "publish --wait charge order-17"},
		{resizes + 1, "4. This job crashes its worker process. The supervisor restarts the worker,\n   and the job runs again.", "publish --wait render report.pdf"},
		{resizes + 2, "5. The supervision tree: one worker has 1 under RESTARTS, and shows how its last process ended.", "tree"},
		{resizes + 2, "6. Shut down gracefully.", "stop"},
	} {
		var err error
		if c, err = p.await(ctx, step.succeeded); err != nil {
			return c, err
		}
		if err := p.show(ctx, step.explanation, step.args); err != nil {
			return c, err
		}
	}
	if want := (counts{idle: workers, succeeded: resizes + 2, retried: 1, crashes: 1}); c != want {
		return c, fmt.Errorf("got %v, want %v", c, want)
	}
	return c, nil
}
