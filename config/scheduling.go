package config

import (
	"cmp"
	"strings"

	"github.com/magne-actors/magne-actors/actors"
)

// Fair configures fair queuing: jobs with different keys, such as tenants, are served round-robin.
type Fair struct {
	By string // an actors.Key; empty: jobs start in order of arrival
}

// schedulingKeys returns the keys that decide which waiting job starts next, and when.
func schedulingKeys() []key {
	return []key{
		{
			path: "pools.<pool>.priorities", kind: whole, def: "0", lo: "0", hi: "255", aliases: []string{"priority", "max_priority"},
			doc: "The highest priority that a job can have. Jobs with a higher priority start first. Above 0, the queue is a classic queue. " +
				"The priorities of an existing queue cannot be changed. See docs/throttles.md.",
		},
		{
			path: "pools.<pool>.delivery_limit", kind: whole, def: "0", lo: "0", hi: "1000000",
			doc: "The delivery limit of a quorum queue, if a policy or another program has set it. A job is republished shortly before it would reach the limit. " +
				"With 0, the limit is the one that the pool declares for its own quorum queue. For other queues the pool assumes 1, or 20 if it keeps the order. See docs/retries.md.",
		},
		{path: "pools.<pool>.fair", kind: section, shorthand: "by", doc: "Fair queuing: tenants are served round-robin, so that one tenant's backlog does not hold up the others."},
		messageKey("pools.<pool>.fair.by", "per of the pool's throttle, or none", "The field of a job that identifies its tenant."),
		{
			path: "pools.<pool>.throttle", kind: text, rule: "none", shown: "api", aliases: []string{"rate", "rate_limit", "limit"},
			pattern: `^[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}$`, patternDoc: "the name of one of throttles, as api with throttles: {api: {rate: 100/s}}",
			doc: "The throttle (rate limit) that applies to the pool's jobs.",
		},
	}
}

// messageKey returns a table row whose value is an actors.Key.
func messageKey(path, rule, doc string) key {
	return key{
		path: path, kind: text, rule: rule, shown: "header:tenant", doc: doc,
		pattern: `^(task|(header|kwarg):[^\x00-\x20]{1,255}|arg:[0-9]{1,4})$`, patternDoc: "task, header:NAME, kwarg:NAME or arg:N, counted from 0",
	}
}

func (f *File) fillFair(p *Pool) {
	if p.Fair.By = cmp.Or(p.Fair.By, f.Throttles[p.Throttle].Per); p.Fair.By != "" {
		p.Watermarks.High = cmp.Or(p.Watermarks.High, actors.FairHigh(p.Capacity()))
	}
}

// schedulingChecker validates priorities, fair queuing and throttles.
type schedulingChecker checker

func (c *schedulingChecker) all() {
	c.throttles()
	for i := range c.file.Pools {
		p := &c.file.Pools[i]
		at := poolPath(c.file.Pools[i].Name)
		c.priorities(p, at+".priorities")
		c.throttle(p, at+".throttle")
		c.fair(p, at+".fair.by")
	}
}

func (c *schedulingChecker) fair(p *Pool, at string) {
	if where, _, _ := strings.Cut(p.Fair.By, ":"); p.App != "" && (where == "arg" || where == "kwarg") {
		c.read.addError(at, "only the application reads the arguments of its tasks: use task or header:NAME")
	}
}

func (l *linter) fair(p *Pool) {
	at := poolPath(p.Name)
	switch {
	case p.Fair.By == "":
	case p.Watermarks.Low <= p.Capacity():
		l.read.warn(at+".watermarks", "low (%d) is not above %s (%d), so no jobs wait in the pool and fair queuing has nothing to reorder: raise the watermarks, or remove them",
			p.Watermarks.Low, p.capacityName(), p.Capacity())
	case p.Retry.Delay == "memory":
		l.read.warn(at+".retry.delay", "with delay: memory, one tenant's backlog cannot be deferred to the broker and holds up the other tenants: remove it")
	}
}
