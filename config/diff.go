package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The actions that a reload can take for a pool. Each of ActionLimit, ActionScale, ActionRoll and
// ActionRestart includes the previous ones: for example, a pool that is scaled also gets its new
// watermarks.
const (
	ActionKeep    = "keep"    // nothing
	ActionAdd     = "add"     // start it
	ActionRemove  = "remove"  // drain and stop it
	ActionLimit   = "limit"   // set its watermarks
	ActionScale   = "scale"   // also start or stop workers
	ActionRoll    = "roll"    // also replace the processes one by one, starting each new one before stopping the old
	ActionRestart = "restart" // drain it, stop it, and start it as it is configured now
	// ActionManual is for what no reload can change: the program must be restarted.
	ActionManual = "manual"
)

// Change is one difference between two configurations: the action that a reload takes for one pool
// or, if Pool is empty, a change outside the pools.
//
// It is for internal use, and may change in any release.
type Change struct {
	Pool   string   `json:"pool"`
	Action string   `json:"action"`
	Keys   []string `json:"keys,omitempty"` // the keys that differ, relative to the pool or, if Pool is empty, to the top level
	Text   string   `json:"text"`           // a human-readable description, without secrets
}

// Diff compares two valid configurations. It returns one Change per pool: first the pools of next, in
// order, then the removed ones. If anything outside the pools differs, a Change with an empty Pool
// comes first.
//
// Pools are matched by name, so a renamed pool is removed and added, and their order is ignored.
// Values are compared after defaults are applied: changing the number of workers also changes
// watermarks that are not set explicitly. Secrets are compared as they were when each configuration
// was read.
//
// It is for internal use, and may change in any release.
func Diff(old, next *File) []Change {
	var all []Change
	if d := compare(old.settings(), next.settings()); len(d) > 0 {
		all = append(all, Change{Action: ActionManual, Keys: d.keys(), Text: d.text() + "; this needs a restart of the program"})
	}
	before := map[string]*Pool{}
	for i := range old.Pools {
		before[old.Pools[i].Name] = &old.Pools[i]
	}
	for i := range next.Pools {
		p := &next.Pools[i]
		was, found := before[p.Name]
		delete(before, p.Name)
		if !found {
			all = append(all, Change{Pool: p.Name, Action: ActionAdd, Text: fmt.Sprintf("new, mode %s, workers %d", p.Mode, p.MaxWorkers())})
			continue
		}
		d := compare(old.poolSettings(was), next.poolSettings(p))
		if was.Mode != p.Mode {
			d = d.common()
		}
		text := cmp.Or(d.text(), "unchanged") + declarationNote(was, p) + bindingNotes(was, p)
		all = append(all, Change{Pool: p.Name, Action: d.action(next.read.root.child("pools").each, was, p), Keys: d.keys(), Text: text})
	}
	for i := range old.Pools {
		if p := &old.Pools[i]; before[p.Name] != nil {
			all = append(all, Change{Pool: p.Name, Action: ActionRemove, Text: "gone; its running jobs finish first" + next.leftBy(p)})
		}
	}
	return all
}

// leftBy describes the queues that a removed pool leaves on the broker. It returns "" if another pool
// uses the same queue.
func (f *File) leftBy(p *Pool) string {
	if slices.ContainsFunc(f.Pools, func(other Pool) bool { return other.Queue == p.Queue }) {
		return ""
	}
	const stay = ". Its queues and their messages stay on the broker, and publishers can still fill them"
	if p.usesQueueAsItIs() { // the queue may belong to another application
		return stay
	}
	names := p.Queue
	if dead := p.BrokerQueue().Dead; dead != nil {
		names += " " + dead.Name
	}
	return fmt.Sprintf("%s: `magne-actors queue delete %s` removes them", stay, names)
}

// declarationNote warns if the broker will refuse the pool's new declaration of its existing queue.
func declarationNote(old, next *Pool) string {
	before := old.BrokerQueue()
	after := next.BrokerQueue()
	sameValue := func(a, b any) bool { return fmt.Sprint(a) == fmt.Sprint(b) } // the types of numbers may differ
	unchanged := before.Durable == after.Durable && maps.EqualFunc(before.Args, after.Args, sameValue)
	if unchanged || old.Queue != next.Queue || old.usesQueueAsItIs() || next.usesQueueAsItIs() {
		return ""
	}
	return fmt.Sprintf(". Warning: an existing queue cannot change, so the pool stops if %s has the old settings: "+
		"give the pool a new queue, or empty and delete that one", next.Queue)
}

// bindingNotes describes the changes to a queue's bindings that a reload does not make.
func bindingNotes(old, next *Pool) (text string) {
	if old.Queue != next.Queue {
		return ""
	}
	if removed := old.bindingsNotIn(next); removed != "" {
		text += ". The queue stays bound to " + removed + ": to stop those messages, unbind it in RabbitMQ's management UI or with an AMQP client"
	}
	if added := next.bindingsNotIn(old); added != "" && next.Declare != "create" && next.Declare != "existing" {
		text += ". Run `magne-actors topology apply` to bind the queue to " + added
	}
	return text
}

// bindingsNotIn describes the bindings that p configures and other does not, or returns "".
func (p *Pool) bindingsNotIn(other *Pool) string {
	q := p.BrokerQueue()
	keys := append([]string{q.BindingKey()}, q.MoreKeys...)
	if o := other.BrokerQueue(); o.Exchange == q.Exchange {
		keys = slices.DeleteFunc(keys, func(key string) bool {
			return o.ExchangeKind == "fanout" || key == o.BindingKey() || slices.Contains(o.MoreKeys, key)
		})
	}
	if p.Exchange == nil || len(keys) == 0 {
		return ""
	}
	return fmt.Sprintf("exchange %s with %q", q.Exchange, keys)
}

// difference is a key whose value has changed.
type difference struct {
	key      string
	old, new setting
}

type differences []difference

// compare lists what differs, in the order of next.
func compare(old, next []setting) differences {
	before := map[string]setting{}
	for _, s := range old {
		before[s.key] = s
	}
	var d differences
	for _, s := range next {
		switch was := before[s.key]; {
		case was.auto != s.auto && was.value != "" && s.value != "": // setting a key to its default fixes it at that value
			d = append(d, difference{s.key, was.explained(), s.explained()})
		case was.value != s.value:
			d = append(d, difference{s.key, was, s})
		}
		delete(before, s.key)
	}
	for _, s := range old {
		if _, gone := before[s.key]; gone && s.value != "" {
			d = append(d, difference{key: s.key, old: s})
		}
	}
	return d
}

// explained returns s with "(automatic)" appended to its displayed value if the key is not set.
func (s setting) explained() setting {
	if s.auto {
		s.shown += " (automatic)"
	}
	return s
}

// common keeps only keys that have a value both before and after. When the mode changes, the others
// differ only because they do not apply to both modes.
func (d differences) common() differences {
	return slices.DeleteFunc(d, func(e difference) bool { return e.old.value == "" || e.new.value == "" })
}

// keys returns the changed keys in order, without repeats; one secret can produce several
// differences.
func (d differences) keys() []string {
	var keys []string
	for _, e := range d {
		keys = append(keys, e.key)
	}
	return slices.Compact(keys)
}

// text formats the differences, such as "workers 8 -> 16, process.env.A changed".
func (d differences) text() string {
	var parts []string
	for _, e := range d {
		if e.old.hidden || e.new.hidden {
			parts = append(parts, e.key+" changed")
			continue
		}
		parts = append(parts, fmt.Sprintf("%s %s -> %s", e.key, cmp.Or(e.old.shown, "none"), cmp.Or(e.new.shown, "none")))
	}
	return strings.Join(slices.Compact(parts), ", ")
}

// action returns the least disruptive action that applies all differences. pool is the key table's
// node for a pool.
func (d differences) action(pool *node, old, next *Pool) string {
	order := []string{ActionKeep, ActionLimit, ActionScale, ActionRoll, ActionRestart}
	strongest := 0
	for _, e := range d {
		strongest = max(strongest, slices.Index(order, pool.reloadOf(e.key, next.Mode)))
	}
	if len(d) > 0 && old.sizing() != next.sizing() {
		return ActionRestart
	}
	if next.Shared && order[strongest] == ActionRoll {
		return ActionRestart // other pools may still need the shared processes with their old settings
	}
	return order[strongest]
}

// sizing has the effects of workers and size that only a restart of the pool can change.
type sizing struct {
	autoscales, sharesProcesses bool
	limitedGroup                string // size.share, if size.running applies to it
}

func (p *Pool) sizing() sizing {
	s := sizing{autoscales: p.Size != nil && p.Size.Mode != "static", sharesProcesses: p.Shared && p.MinWorkers() > 1}
	if p.Size != nil && p.Size.Running > 0 {
		s.limitedGroup = p.Size.Share
	}
	return s
}
