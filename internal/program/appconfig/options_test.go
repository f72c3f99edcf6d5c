package appconfig

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

var update = flag.Bool("update", false, "rewrite docs/reference/framework-options.md")

// TestOptionsAreComplete fails if an installed framework has an option that its table lacks, or a flag
// that takes a value where the table says it does not.
func TestOptionsAreComplete(t *testing.T) {
	testenv.Integration(t)
	for name, tt := range map[string]struct {
		framework string
		python    func(t *testing.T) string
	}{
		"Celery of Debian":      {"celery", func(*testing.T) string { return "/usr/bin/python3" }},
		"Celery of conda-forge": {"celery", func(t *testing.T) string { return testenv.Conda(t, "python-new", "python3") }},
		"Dramatiq":              {"dramatiq", func(*testing.T) string { return "/usr/bin/python3" }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out, err := exec.CommandContext(t.Context(), tt.python(t), "-B", "testdata/options.py", tt.framework).CombinedOutput()
			switch {
			case err != nil && tt.framework == "dramatiq" && strings.Contains(string(out), "No module named 'dramatiq'"):
				t.Skip("Debian has no Dramatiq to install: name a directory that has it in PYTHONPATH")
			case err != nil:
				testenv.Missing(t, "cannot list the options: %v\n%s", err, out)
			}
			var known []string
			for _, o := range Options(tt.framework) {
				for n := range strings.FieldsSeq(o.Names) {
					if o.IsFlag() && !o.Switch {
						n += "="
					}
					known = append(known, n)
				}
				known = append(known, strings.Fields(o.Variables)...)
			}
			theirs := strings.Fields(string(out))
			if len(theirs) < 25 {
				t.Errorf("got only the options %q: testdata/options.py no longer finds them", theirs)
			}
			if missing := slices.DeleteFunc(theirs, func(n string) bool { return slices.Contains(known, n) }); len(missing) > 0 {
				t.Errorf("the table lacks %q: decide whether each is honoured, irrelevant or refused", missing)
			}
		})
	}
}

func TestRefused(t *testing.T) {
	a := &App{
		Framework: "celery", Changed: []string{"worker_direct", "worker_lost_wait", "worker_agent", "worker_of_tomorrow"},
		Refusals: []RefusalError{{"a task", "move it"}},
	}
	var got []string
	for _, r := range a.Refused(func(name string) string { return map[string]string{"CELERY_BENCH": "1", "C_FAKEFORK": "1"}[name] }) {
		got = append(got, strings.Fields(r.What)[0])
	}
	if diff := cmp.Diff([]string{"CELERY_BENCH", "worker_agent", "worker_of_tomorrow", "a"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

const optionsIntro = `# Options of Celery and Dramatiq workers

This page lists every flag, environment variable and ` + "`worker_*`" + ` setting of [Celery](../celery.md) 5.2 to 5.6, and every flag and variable of [Dramatiq](../dramatiq.md). Each is handled in one of three ways:

* **honoured**: it means what it means for the framework's own worker. A note gives any difference.
* **irrelevant**: it is accepted, but controls something that does not exist here.
* **refused**: the worker does not start. One error lists everything that was refused.

A flag's other names and its variables follow it in parentheses. The flag takes precedence. A setting is refused only if it differs from Celery's default.

<!-- Generated from internal/program/appconfig: go test ./internal/program/appconfig -run TestOptionsDoc -update -->
`

// describeOptions returns a list of the options that need no note, and a table of the others.
// Consecutive options with the same note share a row.
func describeOptions(t *testing.T, options []Option) string {
	var plain []string
	var rows []Option // Names holds the text of the first column
	for _, o := range options {
		names := strings.Fields(o.Names + " " + o.Variables)
		text := "`" + names[0] + "`"
		if len(names) > 1 {
			text += " (`" + strings.Join(names[1:], "`, `") + "`)"
		}
		switch last := len(rows) - 1; {
		case o.Note == "" && o.Handling != Honoured:
			t.Errorf("%s is %s and has no note", o.Name(), o.Handling)
		case o.Note == "":
			plain = append(plain, text)
		case last >= 0 && rows[last].Handling == o.Handling && rows[last].Note == o.Note:
			rows[last].Names += ", " + text
		default:
			rows = append(rows, Option{Names: text, Handling: o.Handling, Note: o.Note})
		}
	}
	var page strings.Builder
	fmt.Fprintf(&page, "Honoured without a difference: %s.\n\n| option | handling | note |\n|---|---|---|\n", strings.Join(plain, ", "))
	for _, o := range rows {
		fmt.Fprintf(&page, "| %s | %s | %s |\n", o.Names, o.Handling, o.Note)
	}
	return page.String()
}

func TestOptionsDoc(t *testing.T) {
	var want strings.Builder
	want.WriteString(optionsIntro)
	for _, section := range []struct {
		title   string
		options []Option
	}{
		{"Celery: flags", slices.Concat(celeryFlags(), celeryWorkerFlags())},
		{"Celery: other variables", celeryVariables()},
		{"Celery: settings", celerySettings()},
		{"Dramatiq", dramatiqOptions()},
	} {
		fmt.Fprintf(&want, "\n## %s\n\n%s", section.title, describeOptions(t, section.options))
	}
	path := testenv.File(t, "docs") + "/reference/framework-options.md"
	if *update {
		if err := os.WriteFile(path, []byte(want.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if diff := cmp.Diff(want.String(), string(got)); err != nil || diff != "" {
		t.Errorf("%v; run this test with -update (-want +got):\n%s", err, diff)
	}
}
