package main

import (
	_ "embed"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
)

//go:embed meant.txt
var meantText string

// docDir holds the files of a snapshot that only -exact compares.
const docDir = "doc"

// accepted reports whether meant.txt lists a change.
func accepted(change string) bool { return slices.Contains(strings.Split(meantText, "\n"), change) }

// fact is one item of the public interface that users can rely on, such as a key, flag or JSON field.
type fact struct {
	name string
	typ  string // the item's type, default or value
	line int
}

// factsOf parses one file of a snapshot into facts.
func factsOf(name, text string) (facts []fact) {
	switch {
	case path.Dir(name) == docDir:
		return nil // documentation may change freely
	case name == helpFile:
		return flagFacts(text)
	case name == jsonFile:
		return responseFacts(text)
	}
	for i, line := range strings.Split(strings.TrimSuffix(text, "\n"), "\n") {
		name, typ, _ := strings.Cut(line, ": ")
		facts = append(facts, fact{name: name, typ: typ, line: i + 1})
	}
	return facts
}

// compare prints each released fact that is gone or has changed, unless meant.txt accepts the change.
// It returns true if there is none.
func compare(dir string, released, now snapshot, out io.Writer) (same bool) {
	same = true
	for _, name := range slices.Sorted(maps.Keys(released)) {
		text, ok := now[name]
		if !ok {
			same = false
			fmt.Fprintf(out, "%s:1: everything in this file is gone\n", path.Join(dir, name))
			continue
		}
		for _, f := range missing(factsOf(name, released[name]), factsOf(name, text)) {
			if !accepted(f.name) {
				same = false
				fmt.Fprintf(out, "%s:%d: %s\n", path.Join(dir, name), f.line, f.name)
			}
		}
	}
	return same
}

// additions prints a line for each snapshot file that is new or has changed since a release.
func additions(released, now snapshot, out io.Writer) {
	for _, name := range slices.Sorted(maps.Keys(now)) {
		if before, ok := released[name]; ok {
			summarizeChanges(out, name, before, now[name], factsOf(name, before), factsOf(name, now[name]))
		} else {
			fmt.Fprintf(out, "%s: new\n", name)
		}
	}
}

// missing returns the facts of old that are gone or changed in now. The name of each returned fact
// describes the change.
func missing(old, now []fact) (faults []fact) {
	types := map[string][]string{}
	for _, f := range now {
		types[f.name] = append(types[f.name], f.typ)
	}
	for _, f := range old {
		is, ok := types[f.name]
		switch {
		case !ok:
			faults = append(faults, fact{name: f.name + ": gone", line: f.line})
		case !slices.Contains(is, f.typ):
			faults = append(faults, fact{name: fmt.Sprintf("%s: was %q, is %q", f.name, f.typ, strings.Join(is, ", ")), line: f.line})
		}
	}
	return faults
}

// summarizeChanges prints one line for a changed file: how many lines were removed and added, and the
// first few new names.
func summarizeChanges(out io.Writer, name, before, text string, old, now []fact) {
	if before == text {
		return
	}
	added := newNames(old, now)
	fmt.Fprintf(out, "%s: %d lines gone, %d new", name, lacking(before, text), lacking(text, before))
	const shown = 5
	if n := len(added); n > 0 {
		fmt.Fprintf(out, "; %d new names: %s", n, strings.Join(added[:min(n, shown)], ", "))
		if n > shown {
			fmt.Fprint(out, ", ...")
		}
	}
	fmt.Fprintln(out)
}

// lacking counts the lines of a that b does not have.
func lacking(a, b string) (n int) {
	lines := map[string]int{}
	for line := range strings.Lines(b) {
		lines[line]++
	}
	for line := range strings.Lines(a) {
		lines[line]--
		if lines[line] < 0 {
			n++
		}
	}
	return n
}

// newNames returns the names in now that old lacks.
func newNames(old, now []fact) (names []string) {
	known := map[string]bool{}
	for _, f := range old {
		known[f.name] = true
	}
	for _, f := range now {
		if !known[f.name] {
			names = append(names, f.name)
			known[f.name] = true
		}
	}
	return names
}
