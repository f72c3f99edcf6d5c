package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// report turns the events of `go test -json` back into the usual output, and collects the results.
type report struct {
	out     io.Writer
	verbose bool // also print the output of tests that pass

	mu      sync.Mutex
	pending map[string]map[string][]string // the output of running tests, by package and test
	skipped map[string][]string            // the names of skipped tests, by reason
	results []result

	progress progress

	crashes map[string]string // the crashLine of each failed package
}

func newReport(out io.Writer, verbose bool) *report {
	return &report{
		out: out, verbose: verbose,
		pending: map[string]map[string][]string{}, skipped: map[string][]string{}, crashes: map[string]string{},
		progress: progress{running: map[string]bool{}},
	}
}

type event struct {
	result
	Output string
}

// read blocks until the events end. It may be called concurrently.
func (r *report) read(events io.Reader) {
	for lines := bufio.NewReader(events); ; {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) != nil {
			e = event{Output: string(line)}
		}
		r.handle(e)
		if err != nil {
			return
		}
	}
}

func (r *report) handle(e event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress.note(e.result)
	switch {
	case e.isEnd():
		r.end(e.result)
	case e.Package == "": // from the compiler
		fmt.Fprint(r.out, e.Output)
	case e.Output != "":
		if r.verbose {
			fmt.Fprint(r.out, e.Output)
		}
		if r.pending[e.Package] == nil {
			r.pending[e.Package] = map[string][]string{}
		}
		if !strings.HasPrefix(e.Output, "=== ") {
			r.pending[e.Package][e.Test] = append(r.pending[e.Package][e.Test], e.Output)
		}
	}
}

func (r *report) end(ended result) {
	r.results = append(r.results, ended)
	tests := r.pending[ended.Package]
	output := tests[ended.Test]
	delete(tests, ended.Test)
	if ended.Test == "" && ended.Action == "fail" {
		var interrupted []string // by a panic or a timeout
		for _, test := range slices.Sorted(maps.Keys(tests)) {
			interrupted = append(interrupted, tests[test]...)
		}
		output = slices.Concat(interrupted, output)
		r.crashes[ended.Package] = crashLine.FindString(strings.Join(output, ""))
	}
	switch {
	case ended.Test != "" && ended.Action == "skip":
		reason := skipReason(output)
		r.skipped[reason] = append(r.skipped[reason], path.Base(ended.Package)+"."+ended.Test)
	case r.verbose:
	case ended.Test != "" && ended.Action == "fail":
		// With -json the line "--- FAIL" follows the test's output. Readers expect it first.
		header := slices.IndexFunc(output, func(line string) bool { return strings.HasPrefix(line, "--- FAIL") })
		if header > 0 {
			output = slices.Concat(output[header:header+1], output[:header], output[header+1:])
		}
		r.print(output)
	case ended.Action == "fail":
		r.print(output)
	case ended.Test == "" && ended.Action == "pass":
		r.print(output[max(0, len(output)-1):]) // the line "ok"
	}
}

func (r *report) print(lines []string) { fmt.Fprint(r.out, strings.Join(lines, "")) }

// crashLine is the line that says why a test binary has died.
var crashLine = regexp.MustCompile(`(?m)^(panic|fatal error|signal|SIG[A-Z]+|ThreadSanitizer): .*`)

var logLine = regexp.MustCompile(`^\s+\S+\.go:\d+: (.*)`)

// skipReason returns the first line of the last message that a test logged.
func skipReason(output []string) string {
	var reason string
	for _, line := range output {
		if m := logLine.FindStringSubmatch(line); m != nil {
			reason = m[1]
		}
	}
	return cmp.Or(reason, "no reason given")
}
