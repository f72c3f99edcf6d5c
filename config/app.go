package config

import (
	"fmt"
	"os"
	"slices"
	"strings"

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

// fillApp names the program of the workers, which get all variables: applications have their
// settings there.
func (f *File) fillApp(p *Pool) {
	module := frameworks()[p.Codec]
	if p.App == "" || p.Process == nil || module == nil {
		return
	}
	at := poolPath(p.Name) + ".process"
	if !f.read.given(at + ".command") {
		p.Process.Command = slices.Concat([]string{"python3", "-m"}, module, strings.Fields(p.App))
	}
	if !f.read.given(at + ".env_inherit") {
		p.Process.EnvInherit = []string{everything}
	}
}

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
		return codec.Dramatiq{App: p.App != ""}, err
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
