package main

import (
	"strings"
	"testing"
)

func TestSummaryNamesOnlyTheTestsThatCouldNotRun(t *testing.T) {
	var out strings.Builder
	r := newReport(&out, false)
	for test, reason := range map[string]string{
		"TestSlow":       "slow: `make test-all` runs it",
		"TestServer":     "needs a server: `make test-all` runs it",
		"TestOld":        "`make check-release` runs it",
		"TestShell":      "not applicable: this SDK has no cancel",
		"TestScreenshot": "run by hand: scripts/screenshot.sh",
		"TestNode":       "node is missing",
	} {
		r.handle(event{result{"output", "a", test}, "    a_test.go:1: " + reason + "\n"})
		r.handle(event{result: result{"skip", "a", test}})
	}
	r.handle(event{result: result{"pass", "a", "TestQuick"}})
	r.summarize()
	const want = "\nSKIPPED: node is missing (a.TestNode)\n" +
		"Other targets run the tests that are slow or need a server: at least 1 in `make check-release`, 2 in `make test-all`.\n" +
		"Tests: 1 passed, 0 failed\n"
	if out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}

func TestTotalsCountEachTestOnce(t *testing.T) {
	for name, c := range map[string]struct {
		results []result
		want    string
	}{
		"subtests":               {[]result{{"pass", "a", "T/1"}, {"pass", "a", "T/2"}, {"pass", "a", "T"}, {"pass", "a", ""}}, "2 passed, 0 failed"},
		"only skipped subtests":  {[]result{{"skip", "a", "T/1"}, {"pass", "a", "T"}, {"pass", "a", ""}}, "0 passed, 0 failed"},
		"a subtest fails":        {[]result{{"fail", "a", "T/1"}, {"fail", "a", "T"}, {"fail", "a", ""}}, "0 passed, 1 failed"},
		"only the parent fails":  {[]result{{"pass", "a", "T/1"}, {"fail", "a", "T"}, {"fail", "a", ""}}, "1 passed, 1 failed"},
		"only the package fails": {[]result{{"pass", "a", "T"}, {"fail", "a", ""}}, "1 passed, 1 failed"},
		"no test matches":        {[]result{{"pass", "a", ""}}, "0 passed, 0 failed"},
	} {
		if got := totals(c.results); got != "Tests: "+c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
