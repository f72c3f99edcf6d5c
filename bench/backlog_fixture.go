package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// backlogConfig is the part of the configuration that differs between workloads.
type backlogConfig struct {
	throttles, pool string // YAML
	workers         int    // 2 by default
	concurrency     int    // of each worker; 1 by default
	noRecords       bool
	separateBroker  bool // so that the instance's memory does not include the embedded broker's
}

// backlogFixture runs an instance with Python workers. It keeps its first error, and runs no command after that.
type backlogFixture struct {
	*backlogOptions

	setup, parent, dir string
	connections        string // the YAML for the broker and the store
	url                string // of the broker
	servers            []*server
	instance           processGroup
	notes              []string
	err                error
}

func (f *backlogFixture) fail(err error) { f.err = cmp.Or(f.err, err) }

// start replaces the instance and its servers, so that no earlier backlog affects the next figure.
func (f *backlogFixture) start(ctx context.Context, c backlogConfig) {
	f.stop()
	dir, err := os.MkdirTemp(f.parent, "")
	f.fail(err)
	if f.err != nil {
		return
	}
	f.dir = dir
	f.connections = f.startServers(ctx, c)
	f.configure(c)
	f.fail(os.WriteFile(filepath.Join(dir, "starts"), nil, 0o600))
	if f.err != nil {
		return
	}
	f.fail(f.instance.start(f.prepare(ctx, "run")))
	ctx, cancel := context.WithTimeout(ctx, bootLimit)
	defer cancel()
	for f.err == nil && f.command(ctx, "", "tree") != nil {
		f.fail(f.instance.check())
		f.fail(pause(ctx, 100*time.Millisecond))
	}
	f.callOther(ctx)
}

func (f *backlogFixture) startServers(ctx context.Context, c backlogConfig) (yaml string) {
	const urls = "broker: {url: %q}\nstore: {url: %q}"
	switch {
	case f.setup == setupServers:
		f.url = f.keep(startRabbitServer(ctx, ""))
		return fmt.Sprintf(urls, f.url, f.keep(startServer(ctx, serverPostgres, serverProgram(serverPostgres))))
	case c.separateBroker:
		f.url = f.keep(startServer(ctx, serverEmbedded, f.binary))
		return fmt.Sprintf(urls, f.url, "sqlite:"+filepath.Join(f.dir, "jobs.db"))
	}
	port, err := testenv.FreePort()
	f.fail(err)
	f.url = fmt.Sprintf("amqp://guest:guest@127.0.0.1:%d/", port)
	return fmt.Sprintf(`broker: {embedded: {listen: "127.0.0.1:%d", dir: ./data}}`, port)
}

func (f *backlogFixture) keep(s *server, err error) (url string) {
	if err != nil {
		f.fail(err)
		return ""
	}
	f.servers = append(f.servers, s)
	return s.url
}

func (f *backlogFixture) configure(c backlogConfig) {
	sdk, err := findSDK()
	f.fail(err)
	if f.err != nil {
		return
	}
	f.fail(os.WriteFile(filepath.Join(f.dir, "magne.yaml"), fmt.Appendf(nil, `version: 1
%s
control: {socket: ./magne.sock}
throttles: {%s}
pools:
  work:
    mode: process
    workers: %d
    store: %t
    retry: {max_attempts: 20, max: 4h, delay: durable}
    process: {command: [python3, %q], env: {PYTHONPATH: %q, PYTHONDONTWRITEBYTECODE: "1", CONCURRENCY: "%d"}}
    %s
`, f.connections, c.throttles, cmp.Or(c.workers, 2), !c.noRecords, filepath.Join(sdk, "../../bench/apps/app_backlog.py"), sdk, cmp.Or(c.concurrency, 1), c.pool), 0o600))
}

func (f *backlogFixture) stop() {
	f.instance.kill()
	f.instance = nil
	for _, s := range f.servers {
		f.fail(s.stop())
	}
	f.servers = nil
}

// prepare leaves out the variables that would select another broker or store than the benchmark's own.
func (f *backlogFixture) prepare(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, f.binary, args...)
	cmd.Dir = f.dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + f.dir}
	return cmd
}

func (f *backlogFixture) command(ctx context.Context, stdin string, args ...string) error {
	if f.err != nil {
		return f.err
	}
	cmd := f.prepare(ctx, args...)
	cmd.Stdin = strings.NewReader(stdin)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w\n%s", args, err, out)
	}
	return nil
}

func (f *backlogFixture) send(ctx context.Context, jobs, keys int, takes time.Duration) {
	var lines strings.Builder
	for i := range jobs {
		fmt.Fprintf(&lines, "[%d, %g]\n", i%keys, takes.Seconds())
	}
	f.fail(f.command(ctx, lines.String(), "publish", "--from", "-", "job"))
}

// callOther sends a job of the task without a limit, and returns the time until it starts.
func (f *backlogFixture) callOther(ctx context.Context) time.Duration { return f.call(ctx, "other") }

// call sends a job with a new number as its last argument, and returns the time until the task has noted that number.
func (f *backlogFixture) call(ctx context.Context, taskAndArgs ...string) time.Duration {
	began := time.Now()
	number := fmt.Sprint(began.UnixMicro())
	f.fail(f.command(ctx, "", slices.Concat([]string{"publish"}, taskAndArgs, []string{number})...))
	var file os.FileInfo
	started := f.await(ctx, func() bool {
		var err error
		file, err = os.Stat(filepath.Join(f.dir, "other-"+number))
		return err == nil
	})
	if !started {
		f.notes = append(f.notes, fmt.Sprintf("the other task still waited after %v", f.timeout))
		return time.Since(began)
	}
	return file.ModTime().Sub(began)
}

// await polls until done returns true, and reports whether that has happened within the timeout.
func (f *backlogFixture) await(ctx context.Context, done func() bool) bool {
	for began := time.Now(); !done(); {
		if f.err != nil || time.Since(began) > f.timeout {
			return false
		}
		f.fail(f.instance.check())
		f.fail(pause(ctx, 20*time.Millisecond))
	}
	return true
}

func (f *backlogFixture) starts() int { return f.size("starts") }

// size returns the size of a file to which the tasks append one byte for each event.
func (f *backlogFixture) size(file string) int {
	info, err := os.Stat(filepath.Join(f.dir, file))
	if err != nil {
		f.fail(err)
		return 0
	}
	return int(info.Size())
}

func (f *backlogFixture) awaitStarts(ctx context.Context, n int) {
	if !f.await(ctx, func() bool { return f.starts() >= n }) {
		f.notes = append(f.notes, fmt.Sprintf("only %d of %d jobs started in %v", f.starts(), n, f.timeout))
	}
}

// cpu returns the CPU time of the instance, its workers and the servers so far.
func (f *backlogFixture) cpu() time.Duration {
	sum, err := f.instance.cpu()
	f.fail(err)
	for _, s := range f.servers {
		used, err := s.cpu()
		f.fail(err)
		sum += used
	}
	return sum
}
