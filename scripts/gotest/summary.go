package main

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

var (
	// otherTarget matches the reason of a skipped test that another make target runs.
	otherTarget = regexp.MustCompile("`(make [a-z0-9-]+)` runs it")
	// intended matches the reason of a test that is skipped on purpose, and not because something is missing.
	intended = regexp.MustCompile(`^(not applicable|run by hand): `)
)

// summarize prints the tests that were skipped, those that failed, and the totals.
func (r *report) summarize() {
	fmt.Fprintln(r.out)
	r.printSkipped()
	r.printFailed()
	fmt.Fprintln(r.out, totals(r.results))
}

// printSkipped names the tests that this machine could not run, and counts those of other targets.
func (r *report) printSkipped() {
	byTarget := map[string]int{}
	for _, reason := range slices.Sorted(maps.Keys(r.skipped)) {
		tests := r.skipped[reason]
		if m := otherTarget.FindStringSubmatch(reason); m != nil {
			byTarget[m[1]] += len(tests)
		} else if !intended.MatchString(reason) {
			fmt.Fprintf(r.out, "SKIPPED: %s (%s)\n", reason, firstNames(tests))
		}
	}
	var counts []string
	for _, target := range slices.Sorted(maps.Keys(byTarget)) {
		counts = append(counts, fmt.Sprintf("%d in `%s`", byTarget[target], target))
	}
	if len(counts) > 0 {
		fmt.Fprintf(r.out, "Other targets run the tests that are slow or need a server: at least %s.\n", strings.Join(counts, ", "))
	}
}

func firstNames(tests []string) string {
	const shown = 3
	names := strings.Join(tests[:min(shown, len(tests))], ", ")
	if len(tests) > shown {
		names += fmt.Sprintf(" and %d more", len(tests)-shown)
	}
	return names
}

func (r *report) printFailed() {
	named := map[string]bool{} // the packages that already have a line
	for _, failed := range r.results {
		what := cmp.Or(failed.Test, r.crashes[failed.Package])
		if failed.Action == "fail" && (what != "" || !named[failed.Package]) {
			fmt.Fprintln(r.out, "FAILED:", strings.TrimSpace(failed.Package+" "+what))
			named[failed.Package] = true
		}
	}
}

// totals counts the tests that have passed and failed. A test with subtests, or a package, counts only
// if it has failed although none of its tests has, as after a compile error.
func totals(results []result) string {
	type name struct{ pkg, test string }
	hasSubtests := map[name]bool{}
	hasFailure := map[name]bool{}
	for _, r := range results {
		if r.Test == "" {
			continue
		}
		for _, parent := range append(parents(r.Test), "") {
			hasSubtests[name{r.Package, parent}] = true
			if r.Action == "fail" {
				hasFailure[name{r.Package, parent}] = true
			}
		}
	}
	var passed, failed int
	for _, r := range results {
		switch own := (name{r.Package, r.Test}); {
		case r.Action == "pass" && r.Test != "" && !hasSubtests[own]:
			passed++
		case r.Action == "fail" && !hasFailure[own]:
			failed++
		}
	}
	return fmt.Sprintf("Tests: %d passed, %d failed", passed, failed)
}
