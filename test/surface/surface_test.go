package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const source = `package mail

type Size int

const (
	Small Size = iota // a page
	Large
)

func Send(n int, a, b *Letter) (sent int, err error) { return }

type Box = box // what others call it may change

type box struct { lid int; Lock *lock }

type lock struct { Key string; spare string }

type Letter struct {
	To, From string
	Note     string ` + "`json:\"note\"`" + `
	Done     func(err error)
	torn     bool
}

func (l *Letter) Open() error { return nil }
func (l Letter) Read() string { return "" }

type List[T any] []T

type Post interface {
	Close()
	Take(l *Letter) error
}

type Stamp interface {
	Price() int
	lick()
}
`

const declared = `Box.Lock: *lock
Box: struct
Large: Size = 1
Letter.Done: func(error)
Letter.From: string
Letter.Note: string json:"note"
Letter.Open: func() error
Letter.Read: for values, too
Letter.Read: func() string
Letter.To: string
Letter: struct
List: [T any][]T
Post.Close: func()
Post.Take: func(*Letter) error
Post: interface of Close, Take
Send: func(int, *Letter, *Letter) (int, error)
Size: int
Small: Size = 0
Stamp.Price: func() int
Stamp: interface
lock.Key: string
lock: struct
`

// TestDeclarations: what users of a package can reach, and nothing else.
func TestDeclarations(t *testing.T) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := new(types.Config).Check("mail", files, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(declared, declarations(pkg)); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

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
		"go/mail.txt": declared, "doc/mail.txt": "Package mail sends.\n", helpFile: help, "magne.yaml.txt": schema,
		"exits.txt": "magne-actors mail: 2\nmagne-actors box: 3\n", "gone.txt": "a\n",
	}
	for _, tt := range []struct {
		name, file, from, to, want string
	}{
		{"reworded", "doc/mail.txt", "sends", "posts", "doc/mail.txt: 1 lines gone, 1 new\n"},
		{"field added", "go/mail.txt", "Letter.Note", "Letter.More: int\nLetter.Note", "go/mail.txt: 0 lines gone, 1 new; 1 new names: Letter.More\n"},
		{"type", "go/mail.txt", "Letter.To: string", "Letter.To: int", "released/go/mail.txt:10: Letter.To: was \"string\", is \"int\"\n"},
		{"method of a pointer", "go/mail.txt", "Letter.Read: for values, too\n", "", "released/go/mail.txt:8: Letter.Read: was \"for values, too\", is \"func() string\"\n"},
		{"method of an interface", "go/mail.txt", "Close, Take", "Close, More, Take", "released/go/mail.txt:15: Post: was \"interface of Close, Take\", is \"interface of Close, More, Take\"\n"},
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
