package main

import (
	"bytes"
	"context"
	"fmt"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/gcexportdata"
)

// exportDir holds the type information of each public package, in the binary format of
// `apidiff -w`. Because it is recorded, a comparison needs no git history.
const (
	exportDir = "export"
	exportExt = ".bin"
)

// exportData returns what `apidiff -w` writes for a package, but without file names and
// positions, which depend on the machine.
func exportData(pkg *types.Package) (string, error) {
	b := bytes.NewBufferString(pkg.Path() + "\n")
	err := gcexportdata.Write(b, nil, pkg)
	return b.String(), err
}

// apidiff is the path of the program golang.org/x/exp/cmd/apidiff.
type apidiff string

// buildApidiff builds the version that the tools module in root pins.
func buildApidiff(ctx context.Context, root string) (apidiff, error) {
	cmd := exec.CommandContext(ctx, "go", "tool", "-modfile=tools/go.mod", "-n", "apidiff")
	cmd.Dir = root
	out, err := outputs(cmd)
	if err != nil {
		return "", fmt.Errorf("build apidiff (run this command in the root of the repository): %w", err)
	}
	return apidiff(strings.TrimSpace(out[0])), nil
}

// incompatible lists the changes that break programs written for the release in dir. It finds
// what a list of names and types cannot show, such as a struct that is no longer comparable.
func (a apidiff) incompatible(ctx context.Context, dir string, released, now snapshot) ([]string, error) {
	fresh, err := os.MkdirTemp("", "magne-surface-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(fresh)
	if err := now.write(fresh); err != nil {
		return nil, err
	}
	var packages []string
	var cmds []*exec.Cmd
	for _, name := range slices.Sorted(maps.Keys(released)) {
		if _, ok := now[name]; ok && path.Dir(name) == exportDir { // compare reports a package that is gone
			packages = append(packages, strings.TrimSuffix(path.Base(name), exportExt))
			cmds = append(cmds, exec.CommandContext(ctx, string(a), "-incompatible", filepath.Join(dir, name), filepath.Join(fresh, name)))
		}
	}
	if len(cmds) == 0 {
		return nil, fmt.Errorf("%s has no type information in %s: record it again with -o", dir, exportDir)
	}
	reports, err := outputs(cmds...)
	var changes []string
	for i, report := range reports {
		for line := range strings.Lines(report) {
			changes = append(changes, packages[i]+": "+strings.TrimSpace(strings.TrimPrefix(line, "- ")))
		}
	}
	return changes, err
}
