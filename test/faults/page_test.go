package faults_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/test/faults"
)

// TestPageHasEveryFault checks that test/faults/README.md lists exactly the current faults.
func TestPageHasEveryFault(t *testing.T) {
	text, err := os.ReadFile(testenv.File(t, "test/faults/README.md"))
	if err != nil {
		t.Fatal(err)
	}
	want := slices.Concat(faults.Faults(), faults.Embedded())
	for i, line := range rows(string(text)) {
		if i >= len(want) {
			t.Errorf("test/faults/README.md has more rows than the %d that are wanted: run `make chaos-docs`", len(want))
			break
		}
		if f := want[i]; !strings.HasPrefix(line, "| `"+f.Name+"` | "+f.Title+" |") {
			t.Errorf("row %d of test/faults/README.md is %q, want %s (%s): run `make chaos-docs`", i+1, line, f.Name, f.Title)
		}
	}
	if n := len(rows(string(text))); n < len(want) {
		t.Errorf("test/faults/README.md has %d rows, want %d: run `make chaos-docs`", n, len(want))
	}
}

// rows are the lines of the tables.
func rows(page string) []string {
	var list []string
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, "| `") {
			list = append(list, line)
		}
	}
	return list
}

// TestPage: a row that fails says so, and texts are one line of Markdown.
func TestPage(t *testing.T) {
	took := 0.25
	rep := faults.Report{Broker: "RabbitMQ 3", Seed: 7, Rows: []faults.Row{
		{Fault: "one", Title: "first", Recovery: &took, Limit: 2, Tally: faults.Tally{Confirmed: 40, Lost: 1}},
		{Fault: "two", Title: "second", Problems: []string{"a |\n*b*"}},
	}}
	var b strings.Builder
	if err := faults.Page(&b, rep); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"| `one` | first | 0.25 s | - | passes |\n", "| `two` | second | - | - | **fails** |\n",
		"Of 40 confirmed messages 1 were lost", "* `two`: a \\| \\*b\\*\n", "RabbitMQ 3", "seed 7",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %q in\n%s", want, b.String())
		}
	}
}
