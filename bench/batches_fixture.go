package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const (
	batchesConfig = "version: 1\nbroker: {embedded: {listen: %q}}\ncontrol: {socket: ./magne.sock}\npools:\n"
	batchesPool   = `  %[1]s: {store: true, mode: process, workers: 1, process: {command: [python3, %[2]q, %[1]s], env_inherit: ["*"]}}` + "\n"
)

// batchInstance is an instance with job records and a sender, both from one copy of the repository.
type batchInstance struct {
	root, dir string
	ways      []batchWay
	programs  processGroup // the instance, and then the sender
	requests  io.Writer    // of the sender, apps/batches.py
	replies   io.Reader
}

// batchRound is the outcome of one backlog. The CPU times are microseconds for each job.
type batchRound struct{ jobsPerS, workerCPU, instanceCPU float64 }

func (in *batchInstance) start(ctx context.Context, v *environment) (err error) {
	if in.dir, err = os.MkdirTemp(v.dir, "checkout-"); err != nil {
		return err
	}
	build := exec.CommandContext(ctx, "go", "build", "-o", in.dir, "./cmd/magne-actors")
	build.Dir = in.root
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build magne-actors in %s: %w\n%s", in.root, err, out)
	}
	address, err := testenv.FreeAddress()
	if err != nil {
		return err
	}
	database, err := in.createTable(ctx, v)
	if err != nil {
		return err
	}
	sender, err := v.command(ctx, "python3 batches.py", []string{"BENCH_URL=amqp://guest:guest@" + address + "/", "BENCH_DATABASE=" + database})
	if err != nil {
		return err
	}
	sender.Env = append(sender.Env, "PYTHONPATH="+filepath.Join(in.root, "sdk", "python"),
		"PYTHONPYCACHEPREFIX="+in.dir) // so that no checkout is changed
	if err := in.startInstance(ctx, address, filepath.Join(sender.Dir, "app_batches.py"), sender.Env); err != nil {
		return err
	}
	if in.requests, err = sender.StdinPipe(); err != nil {
		return err
	}
	if in.replies, err = sender.StdoutPipe(); err != nil {
		return err
	}
	return in.programs.start(sender)
}

// createTable returns the URL of PostgreSQL, or "" if no way needs it.
func (in *batchInstance) createTable(ctx context.Context, v *environment) (string, error) {
	if !slices.ContainsFunc(in.ways, func(w batchWay) bool { return w.work == "inserts" }) {
		return "", nil
	}
	if serverProgram(serverPostgres) == "" {
		return "", errors.New("PostgreSQL is not installed: run `make bench-deps`, or pass -only model")
	}
	s, err := v.server(ctx, serverPostgres)
	if err != nil {
		return "", err
	}
	return s.url, psql(ctx, s.url, "CREATE TABLE events (id bigint PRIMARY KEY, body text NOT NULL)")
}

func (in *batchInstance) startInstance(ctx context.Context, address, app string, env []string) error {
	config := fmt.Appendf(nil, batchesConfig, address)
	for _, way := range in.ways {
		config = fmt.Appendf(config, batchesPool, way.pool, app)
	}
	if err := os.WriteFile(filepath.Join(in.dir, "magne.yaml"), config, 0o600); err != nil {
		return err
	}
	instance := in.command(ctx, "run")
	instance.Env = env
	if err := in.programs.start(instance); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, bootLimit)
	defer cancel()
	for in.run(ctx, "status") != nil {
		if err := errors.Join(in.programs.check(), pause(ctx, 50*time.Millisecond)); err != nil {
			return fmt.Errorf("the instance of %s is not healthy: %w", in.root, errors.Join(err, in.run(context.WithoutCancel(ctx), "status")))
		}
	}
	return nil
}

func (in *batchInstance) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(in.dir, "magne-actors"), args...)
	cmd.Dir = in.dir
	return cmd
}

func (in *batchInstance) run(ctx context.Context, args ...string) error {
	if out, err := in.command(ctx, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("magne-actors %v: %w\n%s", args, err, out)
	}
	return nil
}

// measure fills the queue of a paused pool, and times it from the command resume until the last job is recorded as done.
func (in *batchInstance) measure(ctx context.Context, pool string, n int) (r batchRound, err error) {
	if err := in.run(ctx, "pause", pool); err != nil {
		return r, err
	}
	if err := in.ask("send", pool, n); err != nil {
		return r, err
	}
	instanceBefore, workersBefore := in.cpu()
	began := time.Now()
	if err := in.run(ctx, "resume", pool); err != nil {
		return r, err
	}
	if err := in.ask("wait", pool, n); err != nil {
		return r, err
	}
	took := time.Since(began)
	instance, workers := in.cpu()
	perJob := func(ns int64) float64 { return float64(ns) / 1e3 / float64(n) }
	return batchRound{float64(n) / took.Seconds(), perJob(workers - workersBefore), perJob(instance - instanceBefore)}, in.ask("check", pool, n)
}

// ask returns when the sender has carried out a request.
func (in *batchInstance) ask(request, pool string, n int) error {
	_, err := fmt.Fprintln(in.requests, request, pool, n)
	if err == nil {
		_, err = fmt.Fscanln(in.replies, new(string))
	}
	if err != nil {
		<-in.programs[1].ended
		return errors.Join(fmt.Errorf("%s %s in %s: %w", request, pool, in.root, err), in.programs.check())
	}
	return nil
}

// cpu returns the nanoseconds that the instance and its workers have used so far.
func (in *batchInstance) cpu() (instance, workers int64) {
	all, _ := sumProcFiles(in.programs[:1].pids(), "task/*/schedstat", "") // ask reports an instance that has ended
	instance, _ = sumProcFiles([]int{in.programs[0].Process.Pid}, "task/*/schedstat", "")
	return instance, all - instance
}

func (in *batchInstance) close() { in.programs.kill() }
