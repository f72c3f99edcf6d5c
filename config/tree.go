package config

import (
	"cmp"
	"slices"
	"strings"
)

// node is a key with the keys below it.
type node struct {
	key
	name  string  // last component of the path
	nodes []*node // for a section: its keys, in table order
	each  *node   // for kind names: the node that applies under each user-chosen name
}

// newTree arranges the table as a tree. Its root is the whole file.
func newTree() *node {
	root := &node{}
	for _, k := range keys() {
		steps := strings.Split(k.path, ".")
		last := len(steps) - 1
		at := root
		for _, s := range steps[:last] {
			at = at.child(s)
		}
		n := &node{key: k, name: steps[last]}
		if strings.HasPrefix(n.name, "<") {
			at.each = n
		} else {
			at.nodes = append(at.nodes, n)
		}
	}
	return root
}

// child returns the node for name: a key of a section or, for kind names, the node shared by all
// names.
func (n *node) child(name string) *node {
	if n.kind == names {
		return n.each
	}
	if i := slices.IndexFunc(n.nodes, func(c *node) bool { return c.name == name }); i >= 0 {
		return n.nodes[i]
	}
	return nil
}

// known returns the keys of a section that this version supports.
func (n *node) known() []string {
	var list []string
	for _, c := range n.nodes {
		if c.absent == "" {
			list = append(list, c.name)
		}
	}
	return list
}

// meant returns the key that an unknown name probably refers to, or "".
func (n *node) meant(name string) string {
	for _, c := range n.nodes {
		if slices.Contains(c.aliases, strings.ToLower(name)) {
			return c.name
		}
	}
	return nearest(name, n.known())
}

// homes returns the paths of the least deeply nested keys called name, to suggest where a misplaced key belongs.
func (n *node) homes(name string) []string {
	var list []string
	for level := []*node{n}; len(level) > 0 && len(list) == 0; {
		var below []*node
		for _, c := range level {
			if slices.Contains(c.known(), name) {
				list = append(list, c.child(name).path)
			}
			below = append(below, c.nodes...)
			if c.each != nil {
				below = append(below, c.each)
			}
		}
		level = below
	}
	return list
}

// step is one component of a path. If chosen is true, the user picked the name, and it may contain
// any characters.
type step struct {
	name   string
	chosen bool
}

// path is the path of a key in a particular file, with actual names in place of <...>.
type path []step

func (p path) add(n *node, name string) path {
	return append(slices.Clip(p), step{name, strings.HasPrefix(n.name, "<")})
}

// String formats the path for messages, such as pools.mail.tasks["a.b"].builtin.
func (p path) String() string {
	var b strings.Builder
	for i, s := range p {
		switch {
		case s.chosen && !plain(s.name):
			b.WriteString(quoted(s.name))
		case i > 0:
			b.WriteString("." + s.name)
		default:
			b.WriteString(s.name)
		}
	}
	return b.String()
}

// variable is the environment variable that overrides the path.
func (p path) variable() string {
	var b strings.Builder
	b.WriteString("MAGNE")
	for _, s := range p {
		b.WriteByte('_')
		for _, r := range strings.ToUpper(s.name) {
			if r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
				b.WriteRune(r)
			} else {
				b.WriteByte('_')
			}
		}
	}
	return b.String()
}

// plain reports whether a chosen name needs no quotes in a path.
func plain(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '_' || r == '-')
	})
}

// leaf is a concrete key with a value.
type leaf struct {
	path path
	node *node
	// home is where the value is stored: path itself or, for a section written as a single value, the
	// key below it. in is the mapping that holds the value.
	home path
	in   map[string]any
}

// name returns the value's key in the mapping l.in.
func (l leaf) name() string { return l.home[len(l.home)-1].name }

// leaves lists every key that can have a value, given the user-chosen names in settings. It also adds
// missing sections to settings.
func leaves(n *node, at path, settings map[string]any) []leaf {
	var list []leaf
	visit := func(c *node, name string) {
		p := at.add(c, name)
		below, found := settings[name].(map[string]any)
		switch {
		case c.absent != "" || c.optional && !found:
			return
		case c.kind != section && c.kind != names:
			list = append(list, leaf{path: p, node: c, home: p, in: settings})
			return
		case !found:
			below = map[string]any{}
			settings[name] = below
		}
		list = append(list, leaves(c, p, below)...)
		if c.shorthand != "" {
			only := c.child(c.shorthand)
			list = append(list, leaf{path: p, node: only, home: p.add(only, only.name), in: below})
		}
	}
	if n.kind == names {
		for _, name := range sortedNames(settings) {
			visit(n.each, name)
		}
		return list
	}
	for _, c := range n.nodes {
		visit(c, c.name)
	}
	return list
}

// reloadOf returns the action that a reload takes when key, relative to n, changes in a pool of the
// given mode.
func (n *node) reloadOf(key, mode string) string {
	action := ""
	for name := range strings.SplitSeq(key, ".") {
		if n = n.child(name); n == nil {
			break // the rest is a name that the user has chosen
		}
		action = cmp.Or(n.reload, action)
	}
	if action == ActionRoll && mode != modeProcess {
		action = ""
	}
	return cmp.Or(action, ActionRestart)
}

// keepFor removes the values of keys that are for other modes.
func (n *node) keepFor(mode string, settings map[string]any) {
	for _, c := range n.nodes {
		if !c.isFor(mode) {
			delete(settings, c.name)
		} else if below, found := settings[c.name].(map[string]any); found && c.kind == section {
			c.keepFor(mode, below)
		}
	}
}
