package config

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// This file has the errors for keys that are unknown or in the wrong place, and for values of the wrong shape.
// Each marks the key that was meant as invalid, so that it is neither reported as missing nor checked with its
// default.

// Each of these lines starts a Python worker.
const (
	programExample = `program: "tasks:worker"`
	processExample = "process: {command: [python3, -m, magne_actors, tasks:worker]}"
)

// unknown records an error for an entry of the section n at p, whose known keys have been read. The section
// stays valid, so its other values are still checked.
func (r *reader) unknown(n *node, p path, e entry) {
	name := e.key.Value
	// Top-level keys that begin with x- are allowed, as a place to define YAML anchors.
	if len(p) == 0 && strings.HasPrefix(name, "x-") {
		return
	}
	at := append(slices.Clip(p), step{name: name})
	homes := r.homes(p, name)
	switch near := n.child(n.meant(name)); {
	case p.String() == "store" && name == "max_result":
		r.errorAt(at, e.key, "unknown key: remove it; the max_body of a pool limits its results, to 1MiB by default")
	case len(p) == 2 && p[0].name == "pools" && name == "claim_ahead":
		r.errorAt(at, e.key, "unknown key: remove it; every pool with records claims short jobs early")
	case near != nil && near.name == "workers" && strings.ContainsAny(e.value.Value, ":.") && !r.given(p.String()+".process"): // it names a program
		r.markMeant(p.String() + ".process")
		r.errorAt(at, e.key, "unknown key: to run a program, write %s", programExample)
	case near != nil:
		r.markMeant(p.add(near, near.name).String())
		if line := lineFor(near, e.value); line != "" {
			r.errorAt(at, e.key, "unknown key: did you mean %s? Write %s", near.name, line)
			return
		}
		r.errorAt(at, e.key, "unknown key: did you mean %s?", near.name)
	case len(p) == 0 && e.value.Anchor != "":
		r.errorAt(at, e.key, "unknown key: to define an anchor here, name the key x-%s", name)
	case name == "url" && strings.HasPrefix(e.value.Value, "amqp"):
		r.errorAt(at, e.key, "unknown key here: move it below broker")
	case len(p) == 0 && containsPool(e.value):
		r.markInvalid("pools")
		r.errorAt(at, e.key, "unknown key: each pool belongs below pools, as in pools: {NAME: {mode: process, ...}}")
	case len(homes) > 0 && len(homes) <= 4:
		r.errorAt(at, e.key, "unknown key here: %s", r.moveTo(p, homes))
	default:
		r.errorAt(at, e.key, "unknown key: remove it, or use %s", enumerate(n.known(), "or"))
	}
}

// markMeant marks a key and the sections around it as invalid, unless they are in the file.
func (r *reader) markMeant(path string) {
	for ; !r.given(path); path = parent(path) {
		r.markInvalid(path)
	}
}

// homes returns the paths of the keys called name that are closest to the section at p.
func (r *reader) homes(p path, name string) []string {
	for depth := len(p); depth >= 0; depth-- {
		n := r.root
		for _, s := range p[:depth] {
			n = n.child(s.name)
		}
		if list := n.homes(name); len(list) > 0 {
			for i, home := range list {
				list[i] = p[:depth].String() + strings.TrimPrefix(home, n.path)
			}
			return list
		}
	}
	return nil
}

// moveTo returns the advice for a key in the section at p that belongs at one of homes.
func (r *reader) moveTo(p path, homes []string) string {
	var sections []string
	for _, home := range homes {
		r.markMeant(home)
		sections = append(sections, parent(home))
	}
	switch at := p.String(); {
	case sections[0] == "":
		return "move it to the top level"
	case sections[0] == at+".process" && !r.given(at+".mode"):
		return "move it below " + sections[0] + ", and add mode: process to the pool"
	}
	return "move it below " + enumerate(sections, "or")
}

// containsPool reports whether y has the key mode or process, at any depth.
func containsPool(y *yaml.Node) bool {
	if y.Kind != yaml.MappingNode {
		return false
	}
	for pair := range slices.Chunk(y.Content, 2) {
		if pair[0].Value == "mode" || pair[0].Value == "process" || containsPool(pair[1]) {
			return true
		}
	}
	return false
}

// settingAsPool records an error and returns true if an entry of pools is a setting of a pool, and cannot be a
// pool of that name. The other entries are then not worth reading, because it is unclear which are pools.
func (r *reader) settingAsPool(pool *node, p path, entries []entry) bool {
	for _, e := range entries {
		setting := pool.child(e.key.Value)
		if setting == nil || e.merged {
			continue
		}
		y := e.value
		single := y.Kind == yaml.ScalarNode && y.Tag != "!!null"
		section := y.Kind == yaml.MappingNode && len(y.Content) > 0 &&
			slices.Contains(setting.known(), y.Content[0].Value) && pool.child(y.Content[0].Value) == nil
		if single || section {
			r.markInvalid(p.String())
			r.errorAt(p.add(pool, setting.name), e.key,
				"this is a setting of a pool: indent the settings below the pool's name, as in pools: {NAME: {%s: ...}}", setting.name)
			return true
		}
	}
	return false
}

// expected says what to write in place of y, which is not a mapping, as the value of n.
func expected(n *node, y *yaml.Node) string {
	switch line := lineFor(n, y); {
	case n.kind == names:
		value := "VALUE"
		if n.each.kind == section {
			value = "{...}"
		}
		return fmt.Sprintf("write %s names as keys, as in %s: {NAME: %s}", strings.Trim(n.each.name, "<>"), n.name, value)
	case n.path == "pools.<pool>":
		return "write the pool's settings below its name, such as " + programExample
	case n.path == "store" && y.Tag == "!!bool":
		return "move this line into a pool"
	case line != "":
		return fmt.Sprintf("write %s; the keys are %s", line, enumerate(n.known(), "and"))
	}
	return "write " + enumerate(n.known(), "or")
}

// lineFor returns a line that gives the value y to the first key of the section n, such as
// "retry: {max_attempts: 3}". A throttle needs two lines. It returns "" if that key cannot be what y was meant for.
func lineFor(n *node, y *yaml.Node) string {
	if n.path == "pools.<pool>.throttle" {
		return "throttle: api, and at the top level throttles: {api: {rate: 10/s}}"
	}
	if n.kind != section || n.path == "" || strings.HasPrefix(n.name, "<") || n.shorthand != "" {
		return ""
	}
	first := n.nodes[0]
	value := scalar{text: y.Value, tag: y.ShortTag()}
	switch {
	case first.kind == section || first.kind == names || y.Kind == yaml.MappingNode:
		return ""
	case first.kind == list:
		return fmt.Sprintf("%s: {%s: %s}", n.name, first.name, first.example())
	case y.Kind != yaml.ScalarNode:
		return ""
	case first.kind != secret && y.Tag != "!!int": // text may be a secret in the wrong place
		return ""
	case first.kind == secret:
		return fmt.Sprintf("%s: {%s: ...}", n.name, first.name)
	}
	if _, err := first.parse(value); err != nil {
		return ""
	}
	line := fmt.Sprintf("%s: {%s: %s}", n.name, first.name, value.show())
	if first.name == "max_attempts" {
		line += ", which includes the first attempt"
	}
	return line
}
