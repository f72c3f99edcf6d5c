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

// fact is something that somebody can rely on.
type fact struct {
	name string
	typ  string // or its default, or its value
	line int
}

// factsOf reads the facts out of a file of a snapshot.
func factsOf(name, text string) (facts []fact) {
	switch {
	case path.Dir(name) == docDir:
		return nil // prose
	case path.Dir(name) == exportDir:
		return nil // apidiff reads these
	case name == helpFile:
		return flagFacts(text)
	case name == jsonFile:
		return answerFacts(text)
	}
	for i, line := range strings.Split(strings.TrimSuffix(text, "\n"), "\n") {
		name, typ, _ := strings.Cut(line, ": ")
		facts = append(facts, fact{name: name, typ: typ, line: i + 1})
	}
	return facts
}

// compare lists what of the released surface is gone or has another type, and reports
// whether there is nothing to list.
func compare(dir string, released, now snapshot, out io.Writer) (same bool) {
	same = true
	for _, name := range slices.Sorted(maps.Keys(released)) {
		text, ok := now[name]
		if !ok {
			same = false
			fmt.Fprintf(out, "%s:1: all of it is gone\n", path.Join(dir, name))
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

// additions prints a line for each text that is new or has changed since a release.
func additions(released, now snapshot, out io.Writer) {
	for _, name := range slices.Sorted(maps.Keys(now)) {
		switch before, ok := released[name]; {
		case path.Dir(name) == exportDir:
		case !ok:
			fmt.Fprintf(out, "%s: new\n", name)
		default:
			news(out, name, before, now[name], factsOf(name, before), factsOf(name, now[name]))
		}
	}
}

// missing are the facts of old that now does not have; their names say what became of
// them.
func missing(old, now []fact) (faults []fact) {
	types := map[string][]string{}
	for _, f := range now {
		types[f.name] = append(types[f.name], f.typ)
	}
	for _, f := range old {
		is, ok := types[f.name]
		switch {
		case f.name == "": // of a package that had nothing
		case !ok:
			faults = append(faults, fact{name: f.name + ": gone", line: f.line})
		case !slices.Contains(is, f.typ):
			faults = append(faults, fact{name: fmt.Sprintf("%s: was %q, is %q", f.name, f.typ, strings.Join(is, ", ")), line: f.line})
		}
	}
	return faults
}

// news tells in a line what a file has besides: names that are new, and how many lines
// read otherwise.
func news(out io.Writer, name, before, text string, old, now []fact) {
	if before == text {
		return
	}
	known := map[string]bool{}
	for _, f := range old {
		known[f.name] = true
	}
	var added []string
	for _, f := range now {
		if !known[f.name] {
			known[f.name] = true
			added = append(added, f.name)
		}
	}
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
		if lines[line]--; lines[line] < 0 {
			n++
		}
	}
	return n
}
