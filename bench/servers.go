package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// The servers that tasks wait in.
const (
	serverRabbit   = "RabbitMQ"
	serverEmbedded = "the embedded broker"
	serverRedis    = "Redis"
	serverPostgres = "PostgreSQL"
)

// server is a private one, which only this machine reaches.
type server struct {
	url, version string
	rig          *rig // of one that speaks AMQP
	calm         func(context.Context) error
	stop         func() error
}

// serverProgram is the path of Redis or PostgreSQL; "" when it is not installed.
func serverProgram(name string) string {
	if name == serverPostgres {
		return testenv.PostgresProgram()
	}
	return testenv.RedisProgram()
}

func (v *venue) server(ctx context.Context, name string) (s *server, err error) {
	if s = v.servers[name]; s != nil {
		return s, nil
	}
	fmt.Fprintln(v.log, "starting", name)
	switch name {
	case serverRabbit:
		s, err = startRabbitServer(ctx, v.url)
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

func startRabbitServer(ctx context.Context, url string) (*server, error) {
	r, err := newRig(ctx, url)
	if err != nil {
		return nil, err
	}
	return &server{r.url, r.version(), r, r.calm, r.close}, nil
}

func (v *venue) startEmbedded(ctx context.Context) (*server, error) {
	// A file of its own: pages that it shared with a contender would count only half for that one.
	program, err := v.program(ctx, "broker")
	if err != nil {
		return nil, err
	}
	s, err := startServer(ctx, serverEmbedded, program)
	if err != nil {
		return nil, err
	}
	s.version = serverEmbedded                       // it is that of the checkout
	if s.rig, err = newRig(ctx, s.url); err != nil { // its connection ends with the server
		return nil, errors.Join(err, s.stop())
	}
	return s, nil
}

// dismiss stops a server; who needs it next gets a new one.
func (v *venue) dismiss(name string) error {
	s := v.servers[name]
	delete(v.servers, name)
	return s.stop()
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
	var f family
	r := recipeOf(name, program, dir, strconv.Itoa(port))
	s := &server{url: r.URL, version: name + " " + string(regexp.MustCompile(`\d[\d.]+`).Find(version))}
	s.calm = func(ctx context.Context) error { return calm(ctx, f.cpu) }
	s.stop = func() error {
		for _, p := range f {
			_ = p.Process.Signal(syscall.SIGINT) // killed, PostgreSQL would leave its shared memory behind
			<-p.ended
		}
		return os.RemoveAll(dir)
	}
	if err := followRecipe(ctx, r, &f); err != nil {
		return nil, errors.Join(err, s.stop())
	}
	return s, nil
}

func followRecipe(ctx context.Context, r testenv.Recipe, f *family) error {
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
			return fmt.Errorf("%v does not succeed: %w", r.Ready, err)
		}
	}
	return nil
}
