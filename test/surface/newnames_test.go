package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestNewNamesMustBeDocumented(t *testing.T) {
	const old = "package mail; type Options struct{ Undocumented int }"
	const send = old + "; func Send() {}"
	const fields = "package mail; type Options struct{ Undocumented int\n"
	const commented = fields + "Size int // in bytes\n}"
	const withKey = fields + "Size int `json:\"size\"` // in bytes\n}"
	const refused = "new in mail: Send is neither in the manual nor in an example\n"
	for _, c := range []struct {
		name, source, file, text, want string
		ok                             bool
	}{
		{"no new name", old, "README.md", "", "", true},
		{"code in the manual", send, "docs/go.md", "Call `mail.Send`.", "new in mail: Send\n", true},
		{"block in the manual", send, "README.md", "```go\nmail.Send()\n```", "new in mail: Send\n", true},
		{"example program", send, "examples/mail/main.go", "mail.Send()", "new in mail: Send\n", true},
		{"example of a package", send, "mail/example_test.go", "mail.Send()", "new in mail: Send\n", true},
		{"prose", send, "docs/go.md", "`a` Send `b`", refused, false},
		{"longer name", send, "docs/go.md", "`SendAll`", refused, false},
		{"page for contributors", send, "docs/internals/architecture.md", "`Send`", refused, false},
		{"internal example", send, "mail/internal/smtp/example_test.go", "mail.Send()", refused, false},
		{"test", send, "mail/mail_test.go", "mail.Send()", refused, false},
		{"method of a released type", old + "; func (Options) Check() {}", "docs/go.md", "`Options`", "new in mail: Options.Check is neither", false},
		{"field with a comment", commented, "mail/mail.go", commented, "new in mail: Options.Size\n", true},
		{"field without a comment", fields + "Size int}", "mail/mail.go", fields + "Size int}", "new in mail: Options.Size is neither", false},
		{"key with a comment", withKey, "mail/mail.go", withKey, "new in mail: Options.Size is neither", false},
		{"standard method", old + `; func (Options) String() string { return "" }`, "README.md", "", "new in mail: Options.String\n", true},
		{
			"key of a field", old + "; type Limits struct{ MaxSize int `mapstructure:\"max_size\"` }", "docs/reference/configuration.md", "`max_size`",
			"new in mail: Limits.MaxSize\nnew in mail: Limits\n", true,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			words, err := documentedWords(fstest.MapFS{c.file: {Data: []byte(c.text)}})
			if err != nil {
				t.Fatal(err)
			}
			var out strings.Builder
			ok := listNewNames(snapshotOf(t, old), snapshotOf(t, c.source), words, &out)
			if ok != c.ok || !strings.HasPrefix(out.String(), c.want) || ok && out.String() != c.want {
				t.Errorf("got %v and %q, want %v and %q", ok, out.String(), c.ok, c.want)
			}
		})
	}
}

func TestAllNamesOfANewPackageAreNew(t *testing.T) {
	var out strings.Builder
	ok := listNewNames(snapshot{}, snapshotOf(t, "package mail; func Send() {}"), nil, &out)
	if ok || !strings.Contains(out.String(), "new in mail: Send is neither") {
		t.Errorf("got %v and %q, want a failure that names Send", ok, out.String())
	}
}
