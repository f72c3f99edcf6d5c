package config

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/agext/levenshtein"
)

// overrides reads the MAGNE_* environment variables that override keys. A variable can set a key's
// value but cannot add a pool or a task. An empty variable counts as unset. The result maps leaf.home
// to values.
func (r *reader) overrides(all []leaf) map[string]any {
	if !slices.ContainsFunc(slices.Collect(maps.Keys(r.env)), func(name string) bool { return strings.HasPrefix(name, "MAGNE_") }) {
		return nil // skips building variable names for what may be thousands of keys
	}
	byVariable := map[string][]leaf{}
	for _, l := range all {
		if l.node.path != "version" { // version describes the file itself, and other tools may set MAGNE_VERSION
			byVariable[l.path.variable()] = append(byVariable[l.path.variable()], l)
		}
	}
	known := slices.Sorted(maps.Keys(byVariable))
	values := map[string]any{}
	links := r.env.serviceLinks()
	for _, name := range known {
		text, _ := r.env.value(name)
		if service, isLink := links[name]; text == "" || isLink && r.env.hasService(service) {
			continue
		}
		if many := byVariable[name]; len(many) > 1 {
			r.errs = append(r.errs, &FieldError{Source: name, Message: "stands for " + many[0].path.String() + " and for " + many[1].path.String() +
				": rename one, or set the value in the file"})
			continue
		}
		l := byVariable[name][0]
		r.places[l.path.String()] = place{source: name}
		r.places[l.home.String()] = place{source: name}
		s := scalar{text: text, hidden: l.node.kind == secret || l.node.private}
		r.hidden[l.path.String()] = s.hidden
		if v, ok := r.parsed(l.node, l.path, s); ok {
			values[l.home.String()] = v
			o := overrideOf(l.path, s, v)
			o.Variable = name
			r.overridden = append(r.overridden, o)
		}
	}
	r.checkUnknownVariables(known, links)
	return values
}

// Override is a key that an environment variable sets.
type Override struct {
	Path     []string
	Value    any    // as a file would have it; for a secret, a reference to the variable
	Variable string // its name
}

// Overrides returns the keys that environment variables have set.
func (f *File) Overrides() []Override { return f.read.overridden }

func overrideOf(p path, s scalar, parsed any) Override {
	o := Override{Value: strings.ReplaceAll(s.text, "${", "$${")}
	for _, step := range p {
		o.Path = append(o.Path, step.name)
	}
	switch parsed.(type) {
	case bool, int, []string:
		o.Value = parsed
	}
	if s.hidden {
		o.Value = "${" + p.variable() + "}"
	}
	return o
}

// checkUnknownVariables checks MAGNE_* variables that match no key. One that begins with a section's name is clearly
// meant for this program and is an error. Others may belong to other tools, so they get a warning
// only if they look like a typo.
func (r *reader) checkUnknownVariables(known []string, serviceLinks map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(r.env)) {
		if !strings.HasPrefix(name, "MAGNE_") || slices.Contains(known, name) || r.env[name] == "" || serviceLinks[name] != "" {
			continue
		}
		hint := "; an override can only change keys, and pools and tasks that are in the file"
		near := nearest(name, known)
		if near != "" {
			hint = ": did you mean " + near + "?"
		}
		switch {
		case r.isForAnotherPool(name): // several configurations may share one env file
			r.warns = append(r.warns, &FieldError{Source: name, Message: "not used, because the file has no such pool" + hint})
		case r.ours(name):
			r.errs = append(r.errs, &FieldError{Source: name, Message: "this environment variable matches no configuration key" + hint})
		case near != "" && levenshtein.Distance(name, near, nil) <= 2:
			r.warns = append(r.warns, &FieldError{Source: name, Message: "not used" + hint})
		}
	}
}

// isForAnotherPool reports whether a variable sets a key of a pool that is not in the file.
func (r *reader) isForAnotherPool(variable string) bool {
	rest, isForPool := strings.CutPrefix(variable, "MAGNE_POOLS_")
	isInFile := slices.ContainsFunc(r.chosen["pools"], func(pool string) bool {
		return strings.HasPrefix(variable, path{{name: "pools"}, {name: pool}}.variable()+"_")
	})
	hasKey := slices.ContainsFunc(r.root.child("pools").each.known(), func(key string) bool {
		return strings.Contains(rest+"_", "_"+strings.ToUpper(key)+"_")
	})
	return isForPool && !isInFile && hasKey
}

func (r *reader) ours(name string) bool {
	return slices.ContainsFunc(r.root.nodes, func(n *node) bool {
		return (n.kind == section || n.kind == names) && strings.HasPrefix(name, path{{name: n.name}}.variable()+"_")
	})
}

// warnPlaceholder warns about a value that looks like a shell or Helm variable, which would be used
// literally.
func (r *reader) warnPlaceholder(n *node, p path, value string) {
	if (n.kind == text || n.kind == secret) && regexp.MustCompile(`^(\$[A-Z_][A-Z0-9_]*|\$\(\w+\)|%\w+%|\{\{.*\}\})$`).MatchString(value) {
		r.warn(p.String(), "it looks like a variable but is used literally: write ${NAME} for the variable NAME")
	}
}

// secretFile reads the secret for the key at from a file. It warns about loose permissions and
// surrounding whitespace.
func (r *reader) secretFile(at, file string) (string, error) {
	text, err := readSecret(file)
	r.warnOpen(file, at)
	r.warnSpace(text, at)
	return text, err
}

// warnSpace warns about a secret with leading or trailing whitespace.
func (r *reader) warnSpace(text, at string) {
	if strings.TrimSpace(text) != text {
		r.warn(at, "the secret begins or ends with a space, which is treated as part of it: remove the space if it is unintended")
	}
}

// warnOpen warns if a secret's file is world-readable.
func (r *reader) warnOpen(file, at string) {
	if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o004 != 0 {
		r.warn(at, "every user of this machine may read the file %q: chmod o-r it", file)
	}
}
