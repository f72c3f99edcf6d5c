package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
)

// snapshot is a recorded public interface: file contents, keyed by slash-separated file name.
type snapshot map[string]string

// write saves the snapshot in dir, replacing any snapshot that is there.
func (s snapshot) write(dir string) error {
	old, err := read(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for name := range old {
		if err := os.Remove(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	for name, text := range s {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil { //nolint:gosec // part of the repository
			return err
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil { //nolint:gosec // part of the repository
			return err
		}
	}
	return nil
}

// read returns the snapshot in dir.
func read(dir string) (snapshot, error) {
	s := snapshot{}
	err := filepath.WalkDir(dir, func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || filepath.Ext(file) != ".txt" {
			return err
		}
		name, err := filepath.Rel(dir, file)
		if err != nil {
			return err
		}
		text, err := os.ReadFile(file)
		s[filepath.ToSlash(name)] = string(text)
		return err
	})
	return s, err
}

// diff prints every line in which now differs from the snapshot in dir, and reports whether they are
// identical.
func diff(ctx context.Context, dir string, now snapshot, out io.Writer) (same bool, err error) {
	fresh, err := os.MkdirTemp("", "magne-surface-")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(fresh)
	if err := now.write(fresh); err != nil {
		return false, err
	}
	cmd := exec.CommandContext(ctx, "diff", "-ruN", dir, fresh)
	cmd.Stdout = out
	cmd.Stderr = os.Stderr
	err = cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 1 {
		return false, nil
	}
	if err == nil {
		fmt.Fprintf(out, "%s: all text files are identical\n", dir)
	}
	return err == nil, err
}
