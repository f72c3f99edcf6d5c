// Command delay writes an overlay for `go build -overlay` that delays goroutines, to provoke rare races:
//
//	delay DIR
//
// It reads the module in the current folder, and writes DIR/overlay.json and the files that it names.
// In these files, the product calls package inject around each operation that another goroutine or
// process can observe. All line numbers stay the same. `make delays` runs tests with the overlay.
package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// The overlay adds package inject to the main module, so that go.mod needs no change.
const (
	injectDir  = "internal/inject"
	injectPath = "github.com/magne-actors/magne-actors/" + injectDir
)

//go:embed inject/inject.go
var injectSource string

// hookSource is not in package inject, because it compiles only with the overlay of package context.
const hookSource = `package inject

import "context"

func init() { context.BeforeChild = BeforeChild }
`

// notProduct matches the folders and files that get no delays.
var notProduct = regexp.MustCompile(`^(bench|examples|scripts|test|tools|internal/test)$|` +
	`(^|/)(\.[^/]+|testdata|node_modules)$|_test\.go$`)

// overlay maps the path of a file to the text that replaces it.
type overlay map[string]string

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: delay DIR")
		os.Exit(2)
	}
	if err := run(".", os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "delay:", err)
		os.Exit(1)
	}
}

func run(root, dir string) error {
	root, err := filepath.Abs(root)
	if err != nil {
		return err
	}
	o := overlay{
		filepath.Join(root, injectDir, "inject.go"): injectSource,
		filepath.Join(root, injectDir, "hook.go"):   hookSource,
	}
	if err := errors.Join(o.addProduct(root), o.addContext()); err != nil {
		return err
	}
	return o.write(dir)
}

func (o overlay) addProduct(root string) error {
	return fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case notProduct.MatchString(name) && entry.IsDir():
			return fs.SkipDir
		case notProduct.MatchString(name) || !strings.HasSuffix(name, ".go"):
			return nil
		}
		path := filepath.Join(root, name)
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		o[path], err = instrument(name, string(text))
		return err
	})
}

// addContext adds a site to package context. A context ends first and then cancels its children one
// by one, and no site in the product could lengthen the time between them.
func (o overlay) addContext() error {
	goroot, err := exec.CommandContext(context.Background(), "go", "env", "GOROOT").Output()
	if err != nil {
		return fmt.Errorf("go env GOROOT: %w", err)
	}
	path := filepath.Join(strings.TrimSpace(string(goroot)), "src/context/context.go")
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	const cancelChild = "child.cancel(false, err, cause)\n\t}\n\tc.children = nil"
	before, after, found := strings.Cut(string(text), cancelChild)
	if !found {
		return fmt.Errorf("%s cancels children differently in this version of Go: update addContext in tools/delay", path)
	}
	o[path] = before + "BeforeChild(); " + cancelChild + after + "\nvar BeforeChild = func() {}\n"
	return nil
}

func (o overlay) write(dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	replace := map[string]string{}
	for path, text := range o {
		name := filepath.Join(dir, path+".txt") // formatters and linters would read a .go file
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			return err
		}
		replace[path] = name
	}
	index, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "overlay.json"), index, 0o644)
}
