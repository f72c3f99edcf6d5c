package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// The servers that store the targets' jobs.
const (
	serverRabbit   = "RabbitMQ"
	serverEmbedded = "the embedded broker"
	serverRedis    = "Redis"
	serverPostgres = "PostgreSQL"

	serverRedisFsync = "Redis with fsync"
	serverInProcess  = "the broker inside magne-actors run"
)

// server is a running broker or database that stores a target's jobs.
type server struct {
	url, version string
	fixture      *fixture // set only for AMQP brokers
	waitIdle     func(context.Context) error
	cpu          func() (time.Duration, error) // the CPU time so far
	stop         func() error
	processes    processGroup // empty for RabbitMQ
	loaded       bool         // whether it has served a workload that does not measure its memory
}

// memory returns the server's memory in bytes, or 0 if it is external or has no process of its own.
func (s *server) memory() (int64, error) {
	switch {
	case s.processes != nil:
		return s.processes.pss()
	case s.fixture != nil && s.fixture.node != nil:
		return s.fixture.node.RSS() // one process, which shares almost nothing
	}
	return 0, nil
}

// pids returns the processes whose memory counts as the server's.
func (s *server) pids() []int {
	if s.fixture != nil && s.fixture.node != nil {
		return []int{s.fixture.node.PID()}
	}
	return s.processes.pids()
}

// serverProgram is the path of Redis or PostgreSQL; "" when it is not installed.
func serverProgram(name string) string {
	if name == serverPostgres {
		return testenv.PostgresProgram()
	}
	return testenv.RedisProgram()
}

func (v *environment) server(ctx context.Context, name string) (s *server, err error) {
	if s = v.servers[name]; s != nil {
		return s, nil
	}
	fmt.Fprintln(v.log, "starting", name)
	switch name {
	case serverRabbit:
		s, err = startRabbitServer(ctx, v.url)
	case usesSQLite:
		s = noServer(usesSQLite)
	case serverInProcess:
		s = noServer(serverEmbedded)
	case serverEmbedded:
		s, err = v.startEmbedded(ctx)
	default:
		s, err = startServer(ctx, name, serverProgram(name))
	}
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	v.servers[name] = s
	return s, nil
}

// noServer stands for the server of a target that needs no separate server process.
func noServer(version string) *server {
	return &server{
		version:  version,
		waitIdle: func(context.Context) error { return nil },
		cpu:      func() (time.Duration, error) { return 0, nil },
		stop:     func() error { return nil },
	}
}

func startRabbitServer(ctx context.Context, url string) (*server, error) {
	r, err := newFixture(ctx, url)
	if err != nil {
		return nil, err
	}
	cpu := func() (time.Duration, error) { return 0, nil }
	if r.node != nil {
		cpu = r.node.CPU
	}
	return &server{url: r.url, version: r.version(), fixture: r, waitIdle: r.waitIdle, cpu: cpu, stop: r.close}, nil
}

func (v *environment) startEmbedded(ctx context.Context) (*server, error) {
	// Run the broker from its own copy of the binary. If it shared pages with a target, the target's
	// PSS would count only half of them.
	original, err := v.program(ctx, "magne-actors")
	if err != nil {
		return nil, err
	}
	program := filepath.Join(v.dir, "broker")
	if out, err := exec.CommandContext(ctx, "cp", original, program).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("copy %s: %w\n%s", original, err, out)
	}
	s, err := startServer(ctx, serverEmbedded, program)
	if err != nil {
		return nil, err
	}
	s.version = serverEmbedded                               // no version number: it is built from this checkout
	if s.fixture, err = newFixture(ctx, s.url); err != nil { // the connection closes when the server stops
		return nil, errors.Join(err, s.stop())
	}
	return s, nil
}

// stopServer stops a server. The next run that needs it starts a new one.
func (v *environment) stopServer(name string) error {
	s := v.servers[name]
	delete(v.servers, name)
	return s.stop()
}

// stopGrownServers stops the target's servers if earlier runs may have added to their memory. RabbitMQ
// takes seconds to start, so it is kept as long as it has served only the few jobs of runs that measure memory.
func (v *environment) stopGrownServers(c *target) (err error) {
	for _, name := range []string{c.store.server, c.uses} {
		s := v.servers[name]
		if s == nil {
			continue
		}
		if s.loaded || name != serverRabbit {
			err = errors.Join(err, v.stopServer(name))
		}
	}
	return err
}

func recipeOf(name, program, dir, port string) testenv.Recipe {
	switch name {
	case serverEmbedded:
		return testenv.Recipe{
			URL:   "amqp://guest:guest@127.0.0.1:" + port + "/",
			Serve: []string{program, "broker", "--dir", dir, "--listen", "127.0.0.1:" + port},
			Ready: []string{program, "broker", "status", "--dir", dir},
		}
	case serverRedis:
		return testenv.RedisRecipe(program, dir, port)
	case serverRedisFsync:
		r := testenv.RedisRecipe(program, dir, port)
		r.Serve = append(r.Serve, "--appendonly", "yes", "--appendfsync", "always")
		return r
	}
	r := testenv.PostgresRecipe(program, dir, port)
	r.Serve = append(r.Serve, "-c", "shared_buffers=1GB", "-c", "max_wal_size=8GB", "-N", "500")
	return r
}

func startServer(ctx context.Context, name, program string) (*server, error) {
	version, err := exec.CommandContext(ctx, program, "--version").Output()
	if err != nil {
		return nil, err
	}
	port, err := testenv.FreePort()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "magne-bench-")
	if err != nil {
		return nil, err
	}
	var f processGroup
	r := recipeOf(name, program, dir, strconv.Itoa(port))
	s := &server{url: r.URL, version: strings.Fields(name)[0] + " " + string(regexp.MustCompile(`\d[\d.]+`).Find(version))}
	s.cpu = func() (time.Duration, error) { return f.cpu() } // f is still empty
	s.waitIdle = func(ctx context.Context) error { return waitIdle(ctx, s.cpu) }
	s.stop = func() error {
		for _, p := range f {
			_ = p.Process.Signal(syscall.SIGINT) // with SIGKILL, PostgreSQL would leak its shared memory
			<-p.ended
		}
		return os.RemoveAll(dir)
	}
	if err := followRecipe(ctx, r, &f); err != nil {
		return nil, errors.Join(err, s.stop())
	}
	s.processes = f
	return s, nil
}

// psql runs a statement on PostgreSQL. A driver would add to the memory of the Go workers, which are
// this same program.
func psql(ctx context.Context, url, statement string) error {
	server, err := filepath.EvalSymlinks(testenv.PostgresProgram())
	if err != nil {
		return err
	}
	if out, err := exec.CommandContext(ctx, filepath.Join(filepath.Dir(server), "psql"), "-X", "-c", statement, url).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", statement, err, out)
	}
	return nil
}

func followRecipe(ctx context.Context, r testenv.Recipe, f *processGroup) error {
	ctx, cancel := context.WithTimeout(ctx, bootLimit)
	defer cancel()
	for _, words := range r.Setup {
		if out, err := exec.CommandContext(ctx, words[0], words[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%v: %w\n%s", words, err, out)
		}
	}
	serve := exec.Command(r.Serve[0], r.Serve[1:]...)
	serve.SysProcAttr = testenv.OwnSession()
	if err := f.start(serve); err != nil {
		return err
	}
	for exec.CommandContext(ctx, r.Ready[0], r.Ready[1:]...).Run() != nil {
		if err := errors.Join(f.check(), pause(ctx, 50*time.Millisecond)); err != nil {
			return fmt.Errorf("the server's readiness check %v keeps failing: %w", r.Ready, err)
		}
	}
	return nil
}
