package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// configuration is that of the instance. The pool seats has one worker process: this
// program.
const configuration = `version: 1
broker:
  embedded: {listen: %q, dir: ./data}
  spool: {dir: ./spool}
control: {socket: ./magne.sock}
pools:
  work:
    workers: 1
    slots: 2
    watermarks: {high: 3}
    retry: {max_attempts: 1}
    tasks: {hello: {builtin: echo}, stay: {builtin: sleep}, fail: {builtin: fail}}
  seats:
    mode: process
    workers: 1
    max_lost: 1
    process: {command: [%q, %s]}
`

// tasks are messages whose ids the script knows.
const tasks = `{"v":1,"queue":"work","message_id":"one","persistent":true,"headers":{},"body":"{\"task\":\"stay\",\"args\":[3600]}"}
{"v":1,"queue":"work","message_id":"two","persistent":true,"headers":{},"body":"{\"task\":\"stay\",\"args\":[3600]}"}
{"v":1,"queue":"work","message_id":"three","persistent":true,"headers":{},"body":"{\"task\":\"stay\",\"args\":[3600]}"}
{"v":1,"queue":"work","message_id":"four","persistent":true,"headers":{},"body":"{\"task\":\"stay\",\"args\":[3600]}"}
{"v":1,"queue":"seats","message_id":"five","persistent":true,"headers":{},"body":"{\"task\":\"die\"}"}
{"v":1,"queue":"seats","message_id":"six","persistent":true,"headers":{},"body":"{\"task\":\"stay\"}"}
`

// instance is a running `magne-actors run` with its embedded broker, in a directory of
// its own.
type instance struct {
	tree   *tree
	dir    string
	worker string // this program
	cmd    *exec.Cmd
	log    strings.Builder
	http   http.Client // for the control socket, whatever the host of a URL is
}

// start starts the instance. It need not be up yet.
func start(ctx context.Context, t *tree) (*instance, error) {
	in := &instance{tree: t, dir: filepath.Join(t.scratch, "instance")}
	in.http.Timeout = patience
	in.http.Transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(in.dir, "magne.sock"))
	}}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	address := l.Addr().String()
	l.Close()
	if in.worker, err = os.Executable(); err != nil {
		return nil, err
	}
	text := fmt.Sprintf(configuration, address, in.worker, workerArg)
	if err := os.Mkdir(in.dir, 0o700); err != nil {
		return nil, err
	}
	for name, text := range map[string]string{
		"magne.yaml":  text,
		"new.yaml":    strings.Replace(text, "slots: 2", "slots: 4", 1),
		"tasks.jsonl": tasks,
	} {
		if err := os.WriteFile(filepath.Join(in.dir, name), []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	in.cmd = in.command(ctx, "run")
	in.cmd.Stdout, in.cmd.Stderr = &in.log, &in.log
	in.cmd.Cancel = func() error { return in.cmd.Process.Signal(syscall.SIGTERM) }
	return in, in.cmd.Start()
}

// command is a command line of the program in the directory of the instance.
func (in *instance) command(ctx context.Context, line string) *exec.Cmd {
	cmd := in.tree.command(ctx, strings.Fields(line)...)
	cmd.Dir = in.dir
	return cmd
}

// patience is how long something may take that takes a moment.
const patience = 30 * time.Second

// until runs a command line with -o json until its answer has a text so many times.
func (in *instance) until(ctx context.Context, line, text string, times int) (answer string, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	again := time.NewTicker(100 * time.Millisecond)
	defer again.Stop()
	for {
		texts, _, err := finish([]*exec.Cmd{in.command(ctx, "-o json "+line)})
		if err == nil && strings.Count(texts[0], text) >= times {
			return texts[0], nil
		}
		select {
		case <-ctx.Done():
			return "", fmt.Errorf("magne-actors %s has no %s %d times:\n%s\n%s", line, text, times, strings.Join(texts, ""), in.end())
		case <-again.C:
		}
	}
}

// end is the end of the log.
func (in *instance) end() string {
	lines := strings.Split(in.log.String(), "\n")
	return strings.Join(lines[max(0, len(lines)-10):], "\n")
}

// stop ends the instance at once, for its tasks never end.
func (in *instance) stop() error {
	if err := in.cmd.Process.Kill(); err != nil {
		return err
	}
	if _, ok := errors.AsType[*exec.ExitError](in.cmd.Wait()); !ok {
		return errors.New("the instance ended by itself:\n" + in.end())
	}
	return nil
}
