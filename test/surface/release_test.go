package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// releasedTree returns a repository whose HEAD has these files.
func releasedTree(t *testing.T, files snapshot) string {
	t.Helper()
	testenv.Integration(t)
	t.Setenv("GOWORK", "off")
	root := t.TempDir()
	change(t, root, files)
	for _, args := range [][]string{{"init"}, {"add", "."}, {"-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "-m", "release"}} {
		if _, err := git(t.Context(), root, args...); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// change writes the files, and deletes those without text.
func change(t *testing.T, root string, files snapshot) {
	t.Helper()
	for name, text := range files {
		file := filepath.Join(root, name)
		err := os.MkdirAll(filepath.Dir(file), 0o700)
		if text == "" {
			err = os.Remove(file)
		} else if err == nil {
			err = os.WriteFile(file, []byte(text), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestOnlyTheNamesThatTheReleasedExamplesUseMustStay(t *testing.T) {
	root := releasedTree(t, snapshot{
		"go.mod":                       "module mail\n\ngo 1.26\n",
		"mail.go":                      "package mail\nfunc Send() {}\nfunc Open() {}\nfunc Weigh() {}\n",
		"examples/send/main.go":        "package main\nimport \"mail\"\nfunc main() { mail.Send() }\n",
		"examples/send/main_test.go":   "package main\nimport _ \"mail/internal/test/gone\"\n",
		"examples/guide/guide_test.go": "package guide_test\nimport \"mail\"\nfunc Example() { mail.Open() }\n",
	})
	for source, want := range map[string][]string{
		"func Send() {}\nfunc Open() {}": nil,
		"func Open() {}":                 {"examples/send/main.go:3:20: undefined: mail.Send"},
		"func Send() {}":                 {"examples/guide/guide_test.go:3:23: undefined: mail.Open"},
	} {
		change(t, root, snapshot{"mail.go": "package mail\n" + source, "examples/send/main.go": "package main\nfunc main() {}\n"})
		got, err := compileExamples(t.Context(), root, "HEAD")
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%q: %v, -want +got:\n%s", source, err, diff)
		}
	}
}

func TestStoredFilesMayOnlyBeAdded(t *testing.T) {
	const dir = "test/surface/stored/"
	root := releasedTree(t, snapshot{dir + "kept": "a", dir + "changed": "b", dir + "gone": "c", dir + "make.sh": "d"})
	change(t, root, snapshot{dir + "changed": "x", dir + "gone": "", dir + "make.sh": "x", dir + "new": "x"})
	if _, err := git(t.Context(), root, "add", "."); err != nil {
		t.Fatal(err)
	}
	got, err := changedStoredFiles(t.Context(), root, "HEAD")
	if diff := cmp.Diff([]string{dir + "changed", dir + "gone"}, got); diff != "" || err != nil {
		t.Errorf("%v, -want +got:\n%s", err, diff)
	}
}
