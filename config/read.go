package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxAliased limits the number of values that YAML aliases may expand to; a few lines could otherwise
// produce billions.
const maxAliased = 100_000

// place is where a value was set.
type place struct {
	source       string
	line, column int
}

// reader converts YAML nodes to settings (nested maps of typed values) and records every error.
type reader struct {
	file         string // the file name used in messages
	root         *node
	env          environment
	machine      machine
	overridden   []Override
	places       map[string]place  // by path.String(): what is set, and where
	bad          map[string]bool   // paths whose value is invalid
	under        map[string]bool   // paths that have an invalid value below them
	hidden       map[string]bool   // paths whose value came from a variable or a file
	files        map[string]string // by path: where a secret was read from
	rates        map[string]string // by path: a rate as it was written
	moved        map[string]moved  // by path: files that were found next to the configuration file
	brokerOnly   bool              // only the embedded broker's settings are needed; see ParseBroker
	outsideState map[string]string // by key, where a directory would be without state_dir
	poolless     bool              // the pools are skipped; see LoadControl
	unread       bool              // the file could not be read as a mapping, so no further checks run
	warns        []*FieldError
	outboxURL    Secret        // see File.OutboxOfVariable
	runErrs      []*FieldError // errors that only prevent running the configuration; see addRunError
	errs         []*FieldError
	chosen       map[string][]string // by path: the user-chosen names below it, in file order
	nodes        int                 // the number of values read so far
	maxNodes     int                 // the limit for nodes: the length of the text plus maxAliased

	commands map[string]programCommand // see commandOf
}

func newReader(file string, env environment, m machine) *reader {
	return &reader{
		file: file, root: newTree(), env: env, machine: m,
		places: map[string]place{"": {source: file}}, bad: map[string]bool{}, under: map[string]bool{},
		hidden: map[string]bool{}, chosen: map[string][]string{}, files: map[string]string{},
		moved: map[string]moved{}, rates: map[string]string{}, commands: map[string]programCommand{},
	}
}

// fail records an error at p and marks its value as invalid. The position of p must be known.
func (r *reader) fail(p path, format string, args ...any) {
	name := p.String()
	r.markInvalid(name)
	at := r.places[name]
	r.errs = append(r.errs, &FieldError{Source: at.source, Path: name, Line: at.line, Column: at.column, Message: fmt.Sprintf(format, args...)})
}

// markInvalid marks the value at path as invalid, so that checks that depend on it are skipped.
func (r *reader) markInvalid(path string) {
	r.bad[path] = true
	for around := parent(path); around != "" && !r.under[around]; around = parent(around) {
		r.under[around] = true
	}
}

// parent returns the enclosing path. If a quoted name contains a dot or bracket, the result may end
// inside that name; such a path matches no key, so callers just go up again.
func parent(path string) string {
	return path[:max(strings.LastIndexByte(path, '.'), strings.LastIndexByte(path, '['), 0)]
}

// note records the position of the value at p.
func (r *reader) note(p path, n *yaml.Node) { r.places[p.String()] = place{r.file, n.Line, n.Column} }

// value reads the YAML node y as the value of the key n at p. ok is false if there is no usable
// value.
func (r *reader) value(n *node, p path, y *yaml.Node) (v any, ok bool) {
	if !r.countValue(p) {
		return nil, false
	}
	for y.Kind == yaml.AliasNode {
		y = y.Alias
	}
	switch {
	case (n.kind == jsonArray || n.kind == jsonObject) && y.Kind != yaml.ScalarNode:
		return jsonReader{r}.read(n, p, y)
	case n.kind == list && y.Kind == yaml.SequenceNode:
		return r.list(n, p, y)
	case n.kind != section && n.kind != names:
		return r.scalar(n, p, y)
	case n.shorthand != "" && y.Kind == yaml.ScalarNode && y.Tag != "!!null":
		only := n.child(n.shorthand)
		v, ok := r.scalar(only, p, y)
		r.hidden[p.add(only, only.name).String()] = r.hidden[p.String()]
		return map[string]any{n.shorthand: v}, ok
	case y.Kind == yaml.MappingNode:
		return r.mapping(n, p, y), true
	case y.Kind == yaml.ScalarNode && y.Tag == "!!null":
		return map[string]any{}, true // a section whose lines are all commented out
	}
	r.fail(p, "%s where keys are expected: %s", nodeName(y), expected(n, y))
	return nil, false
}

// countValue counts one value and reports whether the limit still holds. It records an error the first
// time the limit is exceeded.
func (r *reader) countValue(p path) bool {
	r.nodes++
	if r.nodes == r.maxNodes+1 {
		r.fail(p, "more than %d values after expanding anchors and aliases: write fewer", maxAliased)
	}
	return r.nodes <= r.maxNodes
}

func nodeName(y *yaml.Node) string {
	switch y.Kind {
	case yaml.MappingNode:
		return "found a mapping"
	case yaml.SequenceNode:
		return "found a list"
	default:
		return "found a single value"
	}
}

// mapping reads the entries of a section, or of a mapping with user-chosen names.
func (r *reader) mapping(n *node, p path, y *yaml.Node) map[string]any {
	out := map[string]any{}
	seen := map[string]int{}
	entries := r.entries(p, y, 0)
	if n.path == "pools" && r.settingAsPool(n.each, p, entries) {
		return out
	}
	var unknown []entry
	for _, e := range entries {
		name := e.key.Value
		c := n.child(name)
		if c == nil {
			c = &node{key: key{absent: "?"}, name: name}
		}
		q := p.add(c, name)
		if line, twice := seen[name]; twice {
			if !e.merged {
				r.errorAt(q, e.key, "given twice, first in line %d: remove one", line)
			}
			continue // a mapping's own keys override those merged in with <<
		}
		seen[name] = e.key.Line
		r.note(q, e.key)
		if n.child(name) == nil {
			unknown = append(unknown, e)
			continue
		}
		r.entry(c, q, e, out)
	}
	for _, e := range unknown {
		r.unknown(n, p, e)
	}
	return out
}

// entry reads one key that is known.
func (r *reader) entry(c *node, q path, e entry, out map[string]any) {
	last := q[len(q)-1]
	name := last.name
	switch {
	case c.absent != "":
		r.fail(q, "not available in this version: %s", c.absent)
		return
	case last.chosen && !c.matchesWord(name):
		r.fail(q, "not a possible name: use %s", c.wordDoc)
		return
	case last.chosen:
		around := q[:len(q)-1].String()
		r.chosen[around] = append(r.chosen[around], name)
	}
	if v, ok := r.value(c, q, e.value); ok {
		out[name] = v
	} else if c.kind == section {
		out[name] = map[string]any{}
	}
}

// scalar reads a single value.
func (r *reader) scalar(n *node, p path, y *yaml.Node) (any, bool) {
	switch {
	case y.Kind != yaml.ScalarNode && n.kind == list:
		r.fail(p, "%s where a list is expected: write it like %s", nodeName(y), n.example())
		return nil, false
	case y.Kind != yaml.ScalarNode:
		r.fail(p, "%s where a single value is expected: write %s: VALUE", nodeName(y), p[len(p)-1].name)
		return nil, false
	case y.Tag == "!!null":
		r.fail(p, "no value: give it one or remove the key")
		return nil, false
	}
	text, replaced, err := r.env.expand(y.Value)
	if err != nil {
		r.fail(p, "%v", err)
		return nil, false
	}
	r.warnPlaceholder(n, p, y.Value)
	s := scalar{text: text, tag: y.ShortTag(), hidden: replaced || n.kind == secret || n.private}
	r.hidden[p.String()] = replaced
	if replaced {
		s.tag = "" // values from environment variables have no YAML type
	}
	return r.parsed(n, p, s)
}

// list reads the elements of a list as they are written, numbers too.
func (r *reader) list(n *node, p path, y *yaml.Node) (any, bool) {
	items := make([]string, 0, len(y.Content))
	for i, item := range y.Content {
		for item.Kind == yaml.AliasNode {
			item = item.Alias
		}
		if !r.countValue(p) {
			return nil, false
		}
		if item.Kind != yaml.ScalarNode || item.Tag == "!!null" {
			r.fail(p, "element %d is no single value: write it like %s", i+1, n.example())
			return nil, false
		}
		text, replaced, err := r.env.expand(item.Value)
		if err != nil {
			r.fail(p, "element %d: %v", i+1, err)
			return nil, false
		}
		if name, isFile := strings.CutPrefix(text, "file:"); n.private && isFile {
			if text, err = r.secretFile(p.String(), r.located(p.String(), name)); err != nil {
				r.fail(p, "element %d: %v", i+1, err)
				return nil, false
			}
		}
		r.hidden[p.String()] = r.hidden[p.String()] || replaced || n.private
		items = append(items, text)
	}
	return items, true
}

// parsed converts s to the type of n, or records an error.
func (r *reader) parsed(n *node, p path, s scalar) (any, bool) {
	v, err := n.parse(s)
	delete(r.files, p.String()) // forget the file of the value that this one overrides
	if name, isFile := strings.CutPrefix(s.text, "file:"); err == nil && n.kind == secret && isFile {
		name = r.located(p.String(), name)
		v, err = r.secretFile(p.String(), name)
		r.hidden[p.String()] = true
		r.files[p.String()] = name
	} else if err == nil && n.kind == secret {
		r.warnSpace(s.text, p.String())
	} else if n.kind == rate {
		r.rates[p.String()] = s.text
	}
	if err != nil {
		r.fail(p, "%v", err)
		return nil, false
	}
	return v, true
}

// errorAt records an error for p at the position of y, without marking p as invalid.
func (r *reader) errorAt(p path, y *yaml.Node, format string, args ...any) {
	r.errs = append(r.errs, &FieldError{Source: r.file, Path: p.String(), Line: y.Line, Column: y.Column, Message: fmt.Sprintf(format, args...)})
}

// entry is one key and value of a mapping. merged is true if it came from a << merge.
type entry struct {
	key, value *yaml.Node
	merged     bool
}

// entries returns a mapping's own entries, followed by those merged in with <<.
func (r *reader) entries(p path, y *yaml.Node, depth int) []entry {
	var own, brought []entry
	for pair := range slices.Chunk(y.Content, 2) {
		if !r.countValue(p) {
			break
		}
		k := pair[0]
		v := pair[1]
		switch {
		case k.ShortTag() == "!!merge":
			brought = append(brought, r.merged(p, v, depth+1)...)
		case k.Kind != yaml.ScalarNode || k.Tag == "!!null":
			r.errorAt(p, k, "a key must be a plain string")
		default:
			own = append(own, entry{key: k, value: v})
		}
	}
	return append(own, brought...)
}

// merged returns the entries that a << merges in, from one mapping or a list of them.
func (r *reader) merged(p path, y *yaml.Node, depth int) []entry {
	if depth > 10 {
		r.errorAt(p, y, "<< nested too deeply")
		return nil
	}
	for y.Kind == yaml.AliasNode {
		y = y.Alias
	}
	var list []entry
	switch y.Kind {
	case yaml.MappingNode:
		for _, e := range r.entries(p, y, depth) {
			list = append(list, entry{e.key, e.value, true})
		}
	case yaml.SequenceNode:
		for _, each := range y.Content {
			list = append(list, r.merged(p, each, depth+1)...)
		}
	default:
		r.errorAt(p, y, "<< takes an alias of a mapping: <<: *name")
	}
	return list
}

// quoted formats a name with special characters as a path component, such as ["a.b"].
func quoted(name string) string { return "[" + strconv.Quote(name) + "]" }
