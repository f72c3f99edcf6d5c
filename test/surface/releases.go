package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// releasesDir has the snapshot of the latest release. While a release is being recorded, it has two.
const releasesDir = "test/surface/released"

// releases returns the folders of the snapshots below root, the oldest first.
func releases(root string) ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(root, releasesDir))
	var dirs []string
	for _, e := range entries {
		dirs = append(dirs, filepath.Join(root, releasesDir, e.Name()))
	}
	return dirs, err
}

// check compares now with each snapshot in dirs and reports whether it is compatible with all of
// them. It lists additions only for the last snapshot.
func check(ctx context.Context, tool apidiff, dirs []string, now snapshot, out io.Writer) (bool, error) {
	all := true
	for i, dir := range dirs {
		released, err := read(dir)
		if err != nil {
			return false, err
		}
		changes, err := tool.incompatible(ctx, dir, released, now)
		if err != nil {
			return false, err
		}
		same := compare(dir, released, now, out)
		for _, change := range changes {
			if accepted(change) {
				fmt.Fprintf(out, "%s: apidiff, accepted: %s\n", dir, change)
			} else {
				fmt.Fprintf(out, "%s: apidiff: %s\n", dir, change)
				same = false
			}
		}
		if i == len(dirs)-1 {
			additions(released, now, out)
		}
		if same {
			fmt.Fprintf(out, "nothing of %s is gone\n", dir)
		}
		all = all && same
	}
	return all, nil
}

// accepted reports whether meant.txt lists a change.
func accepted(change string) bool { return slices.Contains(strings.Split(meantText, "\n"), change) }
