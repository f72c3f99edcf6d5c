package warning_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestTheManualListsExactlyTheseKinds(t *testing.T) {
	constants := matches(`= "(.*?)"`, read(t, "kinds.go"))
	_, section, _ := strings.Cut(read(t, "../../docs/reference/health.md"), "\n## Warnings\n")
	section, _, _ = strings.Cut(section, "\n## ")
	firstCells := matches(`(?m)^\|(.*?)\|`, section)
	rows := matches("`(.*?)`", strings.Join(firstCells, ""))
	if len(constants) == 0 {
		t.Fatal("got no constant from kinds.go, want one for each kind")
	}
	if diff := cmp.Diff(constants, rows); diff != "" {
		t.Errorf("(-kinds.go +docs/reference/health.md):\n%s", diff)
	}
}

// matches returns the first group of each match, sorted.
func matches(pattern, text string) []string {
	var groups []string
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		groups = append(groups, m[1])
	}
	slices.Sort(groups)
	return groups
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
