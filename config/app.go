package config

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/sdkfiles"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// This file handles pools that run a Celery or Dramatiq application.

// everything is the env_inherit entry that passes on all environment variables.
const everything = "*"

// frameworks maps each supported framework's codec to the Python module and arguments that start its
// worker.
func frameworks() map[string][]string {
	return map[string][]string{
		codec.Celery{}.Name():   {"magne_actors.celery", "worker", "-A"},
		codec.Dramatiq{}.Name(): {"magne_actors.dramatiq", "worker"},
	}
}

// apps defaults pools that have an app to mode process, and gives them a process section.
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

// Defaults for pools with an application. They are generous because Celery's and Dramatiq's own
// workers have no such limits.
const (
	appMaxBody  = 128 << 20
	appMaxLine  = 1 << 20
	appStart    = 5 * time.Minute
	appExit     = 5 * time.Second // the least time for the application's shutdown hooks
	appShutdown = 24 * time.Hour  // how long a running task may continue when its process is replaced or scaled down
)

// fillApp sets the defaults for a pool with an application, including the worker command. The workers
// inherit all environment variables, because applications read their settings from there.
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
	if unset("process.kill_scope") && p.Process.Cgroup == (Cgroup{}) { // a program that a task has detached outlives the frameworks' workers too
		p.Process.KillScope = "session"
	}
	if unset("logs.rate") { // the frameworks drop no log lines
		p.Logs.Rate = 0
	}
	if unset("logs.parse") { // existing log queries must keep matching
		p.Logs.Parse = "raw"
	}
	if unset("logs.max_line") {
		p.Logs.MaxLine = appMaxLine
	}
	if unset("start_timeout") {
		p.StartTimeout = appStart
	}
	if unset("recycle.strict") { // with max_tasks_per_child 1, each task relies on getting a new process
		p.Recycle.Strict = true
	}
	if unset("recycle.jitter") {
		p.Recycle.Jitter = 0
	}
	p.Shutdown = cmp.Or(p.Shutdown, f.Supervision.Defaults.Shutdown, appShutdown)
}

// passesOn reports whether the pool passes messages on undecoded, to an application or to another
// queue.
func (p *Pool) passesOn() bool { return p.App != "" || p.forward() != "" }

// prefetchMultiplier returns how many messages a pool prefetches for each one that it can run. A Celery
// application gets as many as Celery's own worker takes: the broker silently drops messages that
// expire in the queue, so a caller waiting for the result would never learn that the task was
// revoked.
func (p *Pool) prefetchMultiplier() int {
	if p.App != "" && p.Codec == (codec.Celery{}).Name() {
		return 4
	}
	return 1
}

// forward returns the target queue if the pool consumes a Dramatiq delay queue, and otherwise "".
func (p *Pool) forward() string {
	if p.Codec != (codec.Dramatiq{}).Name() {
		return ""
	}
	return codec.DramatiqForward(p.Queue)
}

// codec returns the pool's codec. For an application, it passes messages on undecoded.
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

// app rejects an app in a pool whose codec is neither celery nor dramatiq.
func (c *checker) app(p *Pool, at string) {
	if p.App != "" && frameworks()[p.Codec] == nil && c.read.usable(at+".codec", at+".app") {
		c.read.addError(at+".app", "it is for the codecs celery and dramatiq, and the pool has %s: set codec: celery, "+
			"or for a magne_actors.Worker replace it with %s", p.Codec, programExample)
	}
}

// delayed warns about a Dramatiq pool whose delay queue no pool consumes.
func (l *linter) delayed(p *Pool) {
	forwards := func(other Pool) bool { return other.forward() == p.Queue }
	if p.Codec == (codec.Dramatiq{}).Name() && p.forward() == "" && !slices.ContainsFunc(l.file.Pools, forwards) {
		l.read.warn(poolPath(p.Name)+".codec", "Dramatiq sends delayed messages and retries to the queue %s.DQ, from which no pool consumes: "+
			"add one with that queue and codec: dramatiq", p.Queue)
	}
}

// appEnv appends the directory of the magne_actors Python package to PYTHONPATH in env.
func appEnv(env []string, stateDir string) ([]string, error) {
	const name = "PYTHONPATH="
	path, err := sdkfiles.InstallPythonIn(stateDir)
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
