package config

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/workerprogram"
	"github.com/magne-actors/magne-actors/task/codec"
)

// This file handles pools that have the key program.

// programDefaults returns the defaults that the key program changes, by their path below the pool.
func programDefaults() map[string]any {
	return map[string]any{
		"mode":                workerprogram.Mode,
		"store":               workerprogram.Store,
		"start_timeout":       workerprogram.StartTimeout,
		"unknown_task_wait":   workerprogram.UnknownTaskWait,
		"retry.max_attempts":  workerprogram.MaxAttempts,
		"retry.max":           workerprogram.RetryMax,
		"retry.delay":         workerprogram.RetryDelay,
		"process.env_inherit": fmt.Sprintf("[%q]", workerprogram.EnvInherit),
	}
}

// programs adds programDefaults to the pools that have a program. It runs before the variables are applied, and
// before the entries of retry.tasks inherit the pool's policy.
func (r *reader) programs(settings map[string]any) error {
	pools, _ := settings["pools"].(map[string]any)
	for name, pool := range pools {
		at := path{{name: "pools"}, {name, true}, {name: "program"}}
		if variable, _ := r.env.value(at.variable()); variable == "" && !r.given(at.String()) {
			continue
		}
		for key, value := range programDefaults() {
			if err := r.root.child("pools").each.setDefault(pool.(map[string]any), key, fmt.Sprint(value)); err != nil {
				return fmt.Errorf("default of %s with program: %w", key, err)
			}
		}
	}
	return nil
}

// LeavesPriorities reports whether the pool declares its queue with the priorities of its program.
func (f *File) LeavesPriorities(p *Pool) bool {
	return f.NeedsProgramPriorities(p) && p.Declare != "passive"
}

// NeedsProgramPriorities is like LeavesPriorities, but also true if only `topology apply` creates the queue.
func (f *File) NeedsProgramPriorities(p *Pool) bool {
	hasOwn := f.read.given(poolPath(p.Name)+".priorities") || p.Arguments[maxPriority] != nil || p.asksForQuorum()
	return p.Program != "" && !hasOwn && p.Codec == (codec.JSON{}).Name() && p.Declare != "existing"
}

// LeavesMaxBody reports whether the pool's program may raise its max_body.
func (f *File) LeavesMaxBody(p *Pool) bool {
	return p.Program != "" && !f.read.given(poolPath(p.Name)+".max_body")
}

// RefusesOutboxes reports whether the key outboxes is empty, which turns off those of the programs too.
func (f *File) RefusesOutboxes() bool { return f.read.given("outboxes") && len(f.Outboxes) == 0 }

// setDefault gives a key below n a value, unless settings has one.
func (n *node) setDefault(settings map[string]any, key, text string) (err error) {
	name, rest, isNested := strings.Cut(key, ".")
	_, found := settings[name]
	if isNested {
		if !found {
			settings[name] = map[string]any{}
		}
		return n.child(name).setDefault(settings[name].(map[string]any), rest, text)
	}
	if !found {
		settings[name], err = n.child(name).parse(scalar{text: text})
	}
	return err
}

// fillProgram sets the command of a pool that has a program.
func (r *reader) fillProgram(p *Pool) {
	at := poolPath(p.Name) + ".program"
	if !r.set(at) || p.Mode != modeProcess {
		return
	}
	if p.App != "" {
		r.addError(at, "both program and app: use app for Celery or Dramatiq, and program for a Worker of magne-actors")
		return
	}
	program, err := workerprogram.Parse(p.Program)
	if err != nil {
		r.addError(at, "%v", err)
		return
	}
	if r.given(poolPath(p.Name) + ".process.command") {
		return
	}
	program.Dir = p.Process.CWD
	file := program.File()
	there := r.locate(program.Dir, file)
	if there != file {
		program.Dir = filepath.Dir(r.file)
	}
	found := r.commandOf(program)
	// An absolute path is not enough for a Python module or for tsx, which are found in the working directory.
	needsItsDir := !slices.Contains(found.command, file) || slices.Contains(found.command, "tsx")
	if there != file && needsItsDir && !r.given(poolPath(p.Name)+".process.cwd") {
		p.Process.CWD = program.Dir
		r.moved[at] = moved{file, there}
	}
	p.Process.Command = slices.Clone(found.command)
	if found.command == nil {
		r.addError(at, "%v", found.err)
	} else if found.err != nil { // the configuration may be meant for another machine
		r.warn(at, "the workers cannot start on this machine: %v", found.err)
	}
}

// programCommand is the result of workerprogram.Program.Command.
type programCommand struct {
	command []string
	err     error
}

// commandOf finds a program's command only once for all its pools, because that may start node.
//
//nolint:contextcheck,nolintlint // Parse takes no context, and contextcheck reads this line for the callers
func (r *reader) commandOf(program workerprogram.Program) programCommand {
	key := fmt.Sprintf("%q", program)
	found, known := r.commands[key]
	if !known {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		found.command, found.err = program.Command(ctx)
		r.commands[key] = found
	}
	return found
}
