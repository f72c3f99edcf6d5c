package main

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// This file checks the promises that need the git history: the examples of a release still compile, and its
// stored files are unchanged.

// examplesDir is inside the tree's module, so that the examples are compiled with the tree's packages.
const examplesDir = ".build/released"

// compileExamples returns the compiler's errors for the Go examples of a commit.
func compileExamples(ctx context.Context, root, commit string) (faults []string, err error) {
	dir := filepath.Join(root, examplesDir)
	defer os.RemoveAll(dir)
	if err := extractExamples(ctx, root, commit, dir); err != nil {
		return nil, err
	}
	// The samples of the guides are test files. This compiles them too, and links nothing.
	list := exec.CommandContext(ctx, "go", "list", "-buildvcs=false", "-export", "-test", "./"+examplesDir+"/examples/...")
	list.Dir = root
	var stderr bytes.Buffer
	list.Stderr = &stderr
	if err = list.Run(); err == nil {
		return nil, nil
	}
	for line := range strings.Lines(stderr.String()) {
		if fault, isOurs := strings.CutPrefix(strings.TrimSpace(line), examplesDir+"/"); isOurs {
			faults = append(faults, fault)
		}
	}
	if faults == nil {
		return nil, fmt.Errorf("compile the examples of %s: %w: %s", commit, err, &stderr)
	}
	slices.Sort(faults)
	return slices.Compact(faults), nil
}

// extractExamples writes the folder examples of a commit into dir. It leaves out the files that use the project's
// test helpers, because those may change freely.
func extractExamples(ctx context.Context, root, commit, dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	archive := filepath.Join(dir, "examples.tar")
	if _, err := git(ctx, root, "archive", "-o", archive, commit, "examples"); err != nil {
		return err
	}
	if _, err := outputs(exec.CommandContext(ctx, "tar", "-xf", archive, "-C", dir)); err != nil {
		return err
	}
	return filepath.WalkDir(dir, func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, "_test.go") {
			return err
		}
		text, err := os.ReadFile(file)
		if bytes.Contains(text, []byte("/internal/test/")) {
			return os.Remove(file)
		}
		return err
	})
}

// changedStoredFiles returns the stored files of a commit that the tree has changed or lacks. The scripts that
// have written them may change.
func changedStoredFiles(ctx context.Context, root, commit string) ([]string, error) {
	names, err := git(ctx, root, "diff", "--name-only", "--no-renames", "--diff-filter=a", commit, "--", "test/surface/stored", ":!*.sh")
	return strings.Fields(names), err
}

func git(ctx context.Context, root string, args ...string) (string, error) {
	texts, err := outputs(exec.CommandContext(ctx, "git", append([]string{"-C", root}, args...)...))
	if err != nil {
		return "", fmt.Errorf("%w (if the clone lacks that commit, `git fetch --unshallow` gets it)", err)
	}
	return texts[0], nil
}
