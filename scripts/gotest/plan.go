package main

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const modulePath = "github.com/magne-actors/magne-actors"

// The folders of the two modules.
const (
	mainModule = "."
	testModule = "test"
)

type pkg struct {
	module, path string
	testImports  []string
	testFiles    int
}

// cacheable reports whether Go's test cache notices every change that can affect the package's
// tests. It misses what subprocesses read, and all files outside the package's module.
func (p pkg) cacheable() bool {
	return p.module == mainModule && !slices.ContainsFunc(p.testImports, startsProcesses.MatchString)
}

var startsProcesses = regexp.MustCompile(`^os/exec$|/testscript$|/internal/test/(testenv|instance|browser)$`)

// command is one call of go test.
type command struct {
	module          string
	flags, packages []string
}

// plan returns the commands that run all tests of the packages, the quickest first.
func plan(packages []pkg) []command {
	uncached := []string{"-count=1"}
	commands := []command{{module: mainModule}, {module: mainModule, flags: uncached}, {module: testModule, flags: uncached}}
	for _, p := range packages {
		i := 1
		if p.cacheable() {
			i = 0
		} else if p.module == testModule {
			i = 2
		}
		commands[i].packages = append(commands[i].packages, p.path)
	}
	return slices.DeleteFunc(commands, func(c command) bool { return len(c.packages) == 0 })
}

func countPackages(commands []command) (n int) {
	for _, c := range commands {
		n += len(c.packages)
	}
	return n
}

// planRemaining returns a command for each package with tests that have not run yet. The
// whole-program tests come first, and large packages before small ones, so that the longest does not run
// alone at the end.
func planRemaining(packages []pkg, earlier []result) []command {
	var commands []command
	for _, p := range slices.SortedStableFunc(slices.Values(packages), slowestFirst) {
		h := historyOf(p.path, earlier)
		if h.complete && len(h.skipped) == 0 {
			continue
		}
		commands = append(commands, command{p.module, []string{"-count=1", "-skip=" + h.skipPattern()}, []string{p.path}})
	}
	return commands
}

func slowestFirst(a, b pkg) int {
	if a.module == b.module {
		return cmp.Compare(b.testFiles, a.testFiles)
	}
	if a.module == testModule {
		return -1
	}
	return 1
}

// history is what earlier commands did with the tests and subtests of one package.
type history struct {
	complete bool            // the package has passed or has no tests, so all its tests are known
	ran      map[string]bool // passed or failed at least once
	skipped  map[string]bool // skipped every time
}

func historyOf(path string, earlier []result) history {
	h := history{ran: map[string]bool{}, skipped: map[string]bool{}}
	for _, r := range earlier {
		switch {
		case r.Package != path:
		case r.Test == "":
			h.complete = h.complete || r.Action != "fail"
		case r.Action == "skip":
			h.skipped[r.Test] = true
		default:
			h.ran[r.Test] = true
		}
	}
	maps.DeleteFunc(h.skipped, func(test string, _ bool) bool { return h.ran[test] })
	return h
}

// skipPattern returns a value for -skip that matches the tests that ran, except the parents of
// skipped subtests.
func (h history) skipPattern() string {
	done := maps.Clone(h.ran)
	for test := range h.skipped {
		for _, parent := range parents(test) {
			delete(done, parent)
		}
	}
	var patterns []string
	for _, test := range slices.Sorted(maps.Keys(done)) {
		if !slices.ContainsFunc(parents(test), func(parent string) bool { return done[parent] }) {
			patterns = append(patterns, "^"+strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^")+"$")
		}
	}
	return strings.Join(patterns, "|")
}

// parents returns A and A/b for the subtest A/b/c.
func parents(test string) []string {
	var names []string
	for i, c := range test {
		if c == '/' {
			names = append(names, test[:i])
		}
	}
	return names
}
