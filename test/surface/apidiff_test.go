package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func snapshotOf(t *testing.T, text string) snapshot {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "", text, 0)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := new(types.Config).Check("mail", files, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	data, err := exportData(pkg)
	if err != nil {
		t.Fatal(err)
	}
	return snapshot{"go/mail.txt": declarations(pkg), exportDir + "/mail" + exportExt: data}
}

// TestCheck: a struct that is no longer comparable fails the check, even if only the older
// of two releases had it comparable.
func TestCheck(t *testing.T) {
	testenv.Slow(t) // it builds apidiff
	tool, err := buildApidiff(t.Context(), "../..")
	if err != nil {
		t.Fatal(err)
	}
	first := snapshotOf(t, "package mail; type Options struct{ Size int }")
	second := snapshotOf(t, "package mail; type Options struct{ Size int; to []string }")
	dirs := []string{t.TempDir(), t.TempDir()}
	for i, s := range []snapshot{first, second} {
		if err := s.write(dirs[i]); err != nil {
			t.Fatal(err)
		}
	}
	var out strings.Builder
	same, err := check(t.Context(), tool, dirs, second, &out)
	want := dirs[0] + ": apidiff: mail: Options: old is comparable, new is not\nnothing of " + dirs[1] + " is gone\n"
	if err != nil || same || out.String() != want {
		t.Errorf("got %v, %v and %q, want false and %q", same, err, out.String(), want)
	}
}
