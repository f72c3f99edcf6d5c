package main

import (
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const help = `## magne-actors mail
mail sends.

Usage:
  magne-actors mail LETTER [flags]

Flags:
  -c, --config file        configuration file (default "magne.yaml")
      --quiet              say nothing
      --timeout duration   how long it may take, which is a long story
                           (default 30s)
      --to string          to whom (default: to all)
`

// Removing something or changing its type is an error. Additions and new wording are not.
func TestCompare(t *testing.T) {
	schema := flat("magne.yaml", object{"mode": object{"anyOf": []any{object{"enum": []any{"fast", "slow"}}}, "default": "fast", "description": "How."}})
	old := snapshot{
		"doc/mail.txt": "Package mail sends.\n", helpFile: help, "magne.yaml.txt": schema,
		"exits.txt": "magne-actors mail: 2\nmagne-actors box: 3\n", "gone.txt": "a\n",
	}
	for _, tt := range []struct {
		name, file, from, to, want string
	}{
		{"reworded", "doc/mail.txt", "sends", "posts", "doc/mail.txt: 1 lines gone, 1 new\n"},
		{"flag gone", helpFile, "      --quiet              say nothing\n", "", "released/commands.txt:9: magne-actors mail --quiet: gone\n"},
		{"default", helpFile, "(default 30s)", "(default 1m0s)", "released/commands.txt:10: magne-actors mail --timeout: was \"duration, default 30s\", is \"duration, default 1m0s\"\n"},
		{"flag reworded", helpFile, "(default: to all)", "(default: to everybody)", "commands.txt: 1 lines gone, 1 new\n"},
		{"word added", "magne.yaml.txt", "magne.yaml.mode.default", "magne.yaml.mode.enum: both\nmagne.yaml.mode.default", "magne.yaml.txt: 0 lines gone, 1 new\n"},
		{"word gone", "magne.yaml.txt", "magne.yaml.mode.enum: slow\n", "", "released/magne.yaml.txt:2: magne.yaml.mode.enum: was \"slow\", is \"fast\"\n"},
		{"exit status", "exits.txt", "box: 3", "box: 1", "released/exits.txt:2: magne-actors box: was \"3\", is \"1\"\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			now := maps.Clone(old)
			now[tt.file] = strings.Replace(old[tt.file], tt.from, tt.to, 1)
			var out strings.Builder
			same := compare("released", old, now, &out)
			additions(old, now, &out)
			if !strings.HasPrefix(out.String(), tt.want) {
				t.Errorf("got %q, want %q", out.String(), tt.want)
			}
			if fault := strings.HasPrefix(tt.want, "released/"); same == fault {
				t.Errorf("got same %v, want %v", same, !fault)
			}
		})
	}
}

// Responses with the same fields refer to the first of them, so a field that is removed there is removed from
// all.
func TestReport(t *testing.T) {
	tree := `{"kind":"root","since":"2026-01-02T03:04:05Z","cpu_percent":1.5,"children":[{"kind":"worker","pid":7,"children":[]},{"kind":"worker","children":null}]}`
	var r report
	for _, a := range [][2]string{{"tree", tree}, {"GET /tree", tree}, {"nothing", ""}, {"list", `[{"to":{"a":1}},{"to":null}]`}} {
		if err := r.add(a[0], "exit status: 0", a[1]); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.add("GET /metrics", "status: 200", "# HELP magne_up\nmagne_up 1\nmagne_x{pool=\"a,b\",le=\"1\"} 2\nmagne_x{pool=\"b\",le=\"2\"} 2\n"); err != nil {
		t.Fatal(err)
	}
	want := `## tree
exit status: 0
root: object
root.children: array
root.kind: string
root.since: time
worker: object
worker.children: array|null
worker.kind: string
worker.pid: number

## GET /tree
exit status: 0
as tree

## nothing
exit status: 0

## list
exit status: 0
: array
[]: object
[].to: null|object
[].to.a: number

## GET /metrics
status: 200
magne_up{}
magne_x{pool,le}

`
	if diff := cmp.Diff(want, r.text.String()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	now := strings.Replace(want, "worker.pid: number\n", "", 1)
	var got []string
	for _, f := range missing(responseFacts(want), responseFacts(now)) {
		got = append(got, f.name)
	}
	if diff := cmp.Diff([]string{"tree worker.pid: gone", "GET /tree worker.pid: gone"}, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}
