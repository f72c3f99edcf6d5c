package config

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/sdk"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// This file is about pools that run the application of another framework.

// everything in env_inherit is every variable.
const everything = "*"

// frameworks are the codecs of those that we run, and what gives a worker its application.
func frameworks() map[string][]string {
	return map[string][]string{
		codec.Celery{}.Name():   {"magne_actors.celery", "worker", "-A"},
		codec.Dramatiq{}.Name(): {"magne_actors.dramatiq", "worker"},
	}
}

// apps gives the pools with an application what follows from it: its tasks run in processes.
func (r *reader) apps(settings map[string]any) {
	pools, _ := settings["pools"].(map[string]any)
	for _, p := range pools {
		p, _ := p.(map[string]any)
		if _, found := p["app"]; !found {
			continue
		}
		if _, found := p["process"]; !found {
			p["process"] = map[string]any{}
		}
		if _, found := p["mode"]; !found {
			p["mode"] = modeProcess
		}
	}
}

// These take the place of our defaults in a pool with an application, since its own worker has no
// such limits.
const (
	appMaxBody  = 128 << 20
	appStart    = 5 * time.Minute
	appShutdown = 24 * time.Hour // of a process that we replace or scale away while its task runs
)

// fillApp names the program of the workers, which get all variables: applications have their
// settings there.
func (f *File) fillApp(p *Pool) {
	unset := func(key string) bool { return !f.read.given(poolPath(p.Name) + "." + key) }
	if p.passesOn() && unset("max_body") {
		p.MaxBody = appMaxBody
	}
	module := frameworks()[p.Codec]
	if p.App == "" || p.Process == nil || module == nil {
		return
	}
	if unset("process.command") {
		p.Process.Command = slices.Concat([]string{"python3", "-m"}, module, strings.Fields(p.App))
	}
	if unset("process.env_inherit") {
		p.Process.EnvInherit = []string{everything}
	}
	if unset("start_timeout") {
		p.StartTimeout = appStart
	}
	if unset("recycle.strict") { // with max_tasks_per_child 1, a task counts on a new process
		p.Recycle.Strict = true
	}
	if unset("recycle.jitter") {
		p.Recycle.Jitter = 0
	}
	p.Shutdown = cmp.Or(p.Shutdown, f.Supervision.Defaults.Shutdown, appShutdown)
}

// passesOn reports whether the pool leaves it to others to read its messages.
func (p *Pool) passesOn() bool { return p.App != "" || p.forward() != "" }

// ahead is how many messages a pool takes for each that it can run. For an application of Celery
// it is as many as Celery's worker takes: the broker drops what expires in the queue, and who
// waits for the result would never hear that the task was revoked.
func (p *Pool) ahead() int {
	if p.App != "" && p.Codec == (codec.Celery{}).Name() {
		return 4
	}
	return 1
}

// forward is where the messages of the pool's queue are run, if not here.
func (p *Pool) forward() string {
	if p.Codec != (codec.Dramatiq{}).Name() {
		return ""
	}
	return codec.DramatiqForward(p.Queue)
}

// codec hands messages of frameworks over as they are when there is an application.
func (p *Pool) codec() (task.Codec, error) {
	switch c, err := codec.ByName(p.Codec); c.(type) {
	case codec.Celery:
		return codec.Celery{App: p.App != ""}, err
	case codec.Dramatiq:
		return codec.Dramatiq{App: p.passesOn()}, err
	default:
		return c, err
	}
}

// app refuses an application that nothing can be made of.
func (c *checker) app(p *Pool, at string) {
	if p.App != "" && frameworks()[p.Codec] == nil && c.read.usable(at+".codec", at+".app") {
		c.read.complain(at+".app", "it is for the codecs celery and dramatiq, and the pool has %s: set codec: celery", p.Codec)
	}
}

// delayed warns of a pool of Dramatiq whose delayed messages and retries nobody here would take.
func (l *linter) delayed(p *Pool) {
	forwards := func(other Pool) bool { return other.forward() == p.Queue }
	if p.Codec == (codec.Dramatiq{}).Name() && p.forward() == "" && !slices.ContainsFunc(l.file.Pools, forwards) {
		l.read.warn(poolPath(p.Name)+".codec", "Dramatiq sends delayed messages and retries to the queue %s.DQ, from which no pool consumes: "+
			"add one with that queue and codec: dramatiq", p.Queue)
	}
}

// appEnv has Python find our side of the framework.
func appEnv(env []string) ([]string, error) {
	const name = "PYTHONPATH="
	path, err := sdk.InstallPython()
	if err != nil {
		return nil, fmt.Errorf("config: %w", err)
	}
	for i, v := range env {
		if theirs, found := strings.CutPrefix(v, name); found {
			if theirs != "" {
				v += string(os.PathListSeparator)
			}
			env[i] = v + path
			return env, nil
		}
	}
	return append(env, name+path), nil
}
