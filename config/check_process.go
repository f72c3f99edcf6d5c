package config

import (
	"slices"
	"strings"
)

// modes rejects keys that do not apply to the pool's mode.
func (c *checker) modes(p *Pool) {
	at := poolPath(p.Name)
	if !c.read.usable(at + ".mode") {
		return
	}
	if !p.HasProcesses() && !c.read.given(at+".mode") && c.read.given(at+".process") && len(p.Tasks) == 0 {
		c.read.addError(at+".mode", "missing: add mode: process to the pool, so that it runs process.command")
		return
	}
	if !c.mode(c.read.root.child("pools").each, at, p.Mode) {
		c.read.markInvalid(at + ".tasks") // in the intended mode, the pool may need none
	}
}

// mode reports whether the keys below n apply to the pool's mode. Keys that list no modes inherit those of n.
func (c *checker) mode(n *node, at, mode string) bool {
	ok := true
	for _, sub := range n.nodes {
		here := at + "." + sub.name
		limits := &sub.key
		if sub.modes == nil {
			limits = &n.key
		}
		switch {
		case sub.absent != "":
		case !limits.isFor(mode) && c.read.given(here) && !c.emptyTasks(sub, here):
			hint := ""
			if limits.hint != "" {
				hint = "; with mode " + mode + ", " + limits.hint
			}
			// Correcting the value would not help, so this error replaces those about the value.
			c.read.errs = slices.DeleteFunc(c.read.errs, func(e *FieldError) bool { return strings.HasPrefix(e.Path+".", here+".") })
			c.read.addError(here, "it is for %s, and the pool has mode %s: remove it or set mode: %s%s", limits.modeNames(), mode, limits.modes[0], hint)
			ok = false
		case sub.kind == section:
			inherits := *sub
			inherits.modes = limits.modes
			inherits.hint = limits.hint
			ok = c.mode(&inherits, here, mode) && ok
		}
	}
	return ok
}

// emptyTasks reports whether n is an empty tasks section, which is harmless in any mode.
func (c *checker) emptyTasks(n *node, at string) bool {
	return n.name == "tasks" && len(c.read.chosen[at]) == 0 && !c.read.bad[at]
}

// processes validates a pool whose tasks run in OS processes.
func (c *checker) processes(p *Pool) {
	at := poolPath(p.Name)
	r := c.read
	if !r.usable(at+".mode") || !p.HasProcesses() {
		return
	}
	if p.Process == nil {
		if !r.bad[at+".process"] {
			r.addError(at+".process", "missing: mode %s needs to know what to run, for example %s", p.Mode, processExample)
		}
		return
	}
	c.app(p, at)
	c.command(p.Process, at+".process", p.App != "" || p.Program != "" && !r.given(at+".process.command"))
	c.env(p.Process, at+".process")
	c.size(p, at)
	c.times(p, at)
}

// command validates a process's command. isDerived means that it may come from app or program.
func (c *checker) command(o *Process, at string, isDerived bool) {
	switch {
	case !c.read.usable(at, at+".command", parent(at)+".app", parent(at)+".program") || isDerived && len(o.Command) > 0:
	case !c.read.given(at + ".command"):
		c.read.addError(at+".command", "missing: the program and its arguments, for example [python3, -u, worker.py]")
	case len(o.Command) == 0 || o.Command[0] == "":
		c.read.addError(at+".command", "empty: name the program and its arguments, for example [python3, -u, worker.py]")
	case slices.ContainsFunc(o.Command, func(arg string) bool { return strings.ContainsRune(arg, 0) }):
		c.read.addError(at+".command", "a NUL byte in it: no argument can contain one")
	}
	if o.Group != "" && o.User == "" && c.read.usable(at+".user", at+".group") {
		c.read.addError(at+".group", "without user: name the user as well")
	}
}

// env validates a process's environment and reads its secrets, so that errors are found before the
// start.
func (c *checker) env(o *Process, at string) {
	for _, name := range o.EnvInherit {
		if c.read.usable(at+".env_inherit") && (name == "" || strings.ContainsAny(name, "=\x00")) {
			c.read.addError(at+".env_inherit", "%q is not a valid variable name", name)
		}
	}
	for _, name := range sortedNames(o.Env) {
		c.variable(name, o.Env[name], at+".env"+component(name))
	}
	for _, name := range sortedNames(o.Secrets) {
		here := at + ".secrets" + component(name)
		if _, twice := o.Env[name]; twice {
			c.read.addError(here, "it is in env as well: remove one")
		}
		s := o.Secrets[name]
		if c.read.usable(here) && !c.read.badBelow(here) {
			s.Value = c.secretValue(s, here)
			o.Secrets[name] = s
			c.variable(name, s.Value.Reveal(), here)
		}
	}
}

// variable validates one environment variable. Its errors never quote the value.
func (c *checker) variable(name, value, at string) {
	switch {
	case !c.read.usable(at):
	case onlyForTheInstance(name):
		c.read.addError(at, "names that begin with MAGNE_ are reserved for variables that magne-actors sets: choose another")
	case strings.ContainsRune(value, 0):
		c.read.addError(at, "a NUL byte in the value: no variable can contain one")
	case len(name)+len(value)+2 > 128<<10:
		c.read.addError(at, "longer than the kernel's limit of 128 KiB for a variable")
	}
}

// secretValue reads a process secret. An unreadable secret only prevents running the pool, because
// users who just publish jobs may have no access to it.
func (c *checker) secretValue(s ProcessSecret, at string) Secret {
	switch {
	case s.File != "" && s.Env != "":
		c.read.addError(at, "both file and env: remove one")
	case s.File != "":
		value, err := c.read.secretFile(at+".file", s.File)
		if err != nil {
			c.read.addRunError(at+".file", "%v", err)
		}
		return Secret(value)
	case s.Env != "":
		value, _ := c.read.env.value(s.Env)
		if value == "" {
			c.read.addRunError(at+".env", "the environment variable %s is not set", s.Env)
		}
		c.read.warnSpace(value, at+".env")
		return Secret(value)
	default:
		c.read.addError(at, "no value: write {file: /run/secrets/name} or {env: NAME}")
	}
	return ""
}

func (c *checker) size(p *Pool, at string) {
	s := p.Size
	r := c.read
	if p.App != "" && p.Shared {
		r.addError(at+".shared", "not available with app, whose processes are forked and so share their memory already: remove it")
	}
	if p.App != "" && p.UnknownTaskWait > 0 && r.given(at+".unknown_task_wait") {
		r.addError(at+".unknown_task_wait", "not available with app, whose framework decides about unknown tasks: remove it")
	}
	if s != nil && p.Shared {
		r.addError(r.later(at+".shared", at+".size"), "both shared and size: remove one; with shared, workers is the maximum")
	}
	if s == nil || r.bad[at+".size"] {
		return
	}
	if r.given(at + ".workers") {
		r.addError(r.later(at+".workers", at+".size"), "both workers and size: remove one")
	}
	if s.Running > 0 && !r.given(at+".size.share") {
		r.addError(at+".size.running", "it limits the pools that have the same size.share, and this pool has none: add share")
	}
	low := at + ".size.min"
	high := at + ".size.max"
	switch {
	case !r.usable(low, high):
	case s.Max == 0:
		r.addError(high, "missing: how many processes there may be at most")
	case s.Min > s.Max:
		r.addError(r.later(low, high), "min (%d) is above max (%d): raise max or lower min", s.Min, s.Max)
	case r.usable(at+".size.mode") && s.Mode == "static" && s.Min != s.Max:
		r.addError(low, "%d with mode static, which always has max (%d) processes: remove min, or use mode dynamic", s.Min, s.Max)
	}
}

// times checks limits that must be in order: soft and hard timeouts, concurrency and pipeline, and
// the two memory limits.
func (c *checker) times(p *Pool, at string) {
	r := c.read
	t := p.Timeout
	if soft := at + ".timeout.soft"; r.set(soft) && r.usable(at+".timeout", at+".timeout.hard") && t.Hard > 0 && t.Soft >= t.Hard {
		r.addError(soft, "soft (%v) is not below hard (%v): the process would be stopped before it can cancel the job; lower soft or raise hard", short(t.Soft), short(t.Hard))
	}
	if r.usable(at+".pipeline", at+".concurrency") && p.Pipeline < p.Concurrency {
		r.addError(at+".pipeline", "%d is below concurrency (%d): a process cannot run more jobs than it holds; remove pipeline or raise it", p.Pipeline, p.Concurrency)
	}
	rss := at + ".recycle.max_rss"
	hard := at + ".recycle.max_rss_hard"
	if c := p.Recycle; r.usable(rss, hard) && c.MaxRSSHard > 0 && c.MaxRSS >= c.MaxRSSHard {
		r.addError(r.later(rss, hard), "max_rss (%d bytes) is not below max_rss_hard (%d bytes): the process would be killed in a job before it is replaced", c.MaxRSS, c.MaxRSSHard)
	}
}
