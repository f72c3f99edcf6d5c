package sdkfiles

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/magne-actors/magne-actors/internal/statedir"
	"github.com/magne-actors/magne-actors/sdk"
)

// InstallPython writes the Python package for Celery and Dramatiq applications to the user's cache,
// and returns the directory to add to PYTHONPATH. The directory name contains a hash of the content,
// so different versions of this program do not conflict and an existing copy is reused.
// If MAGNE_STATE_DIR is set, the package is written to that directory instead.
func InstallPython() (string, error) { return InstallPythonIn(string(statedir.FromEnv())) }

// InstallPythonIn is like [InstallPython], but writes to the given state directory, which is the key
// state_dir of magne.yaml. If stateDir is empty, it writes to the user's cache.
func InstallPythonIn(stateDir string) (string, error) {
	python, err := fs.Sub(sdk.Files, "python")
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	err = fs.WalkDir(python, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		text, err := fs.ReadFile(python, name)
		fmt.Fprintf(sum, "%s %d\n%s", name, len(text), text)
		return err
	})
	if err != nil {
		return "", err
	}
	cache, err := cacheDir(stateDir)
	if err != nil {
		return "", fmt.Errorf("find a directory for the Python package magne_actors: %w: set HOME or XDG_CACHE_HOME, or %s", err, statedir.Advice)
	}
	dir := filepath.Join(cache, "python-"+hex.EncodeToString(sum.Sum(nil)[:8]))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	if err := place(python, dir); err != nil {
		return "", fmt.Errorf("write the Python package magne_actors: %w: set XDG_CACHE_HOME, or %s", err, statedir.Advice)
	}
	return dir, nil
}

func cacheDir(stateDir string) (string, error) {
	if stateDir != "" {
		return filepath.Abs(statedir.Dir(stateDir).Cache())
	}
	dir, err := os.UserCacheDir()
	return filepath.Join(dir, "magne-actors"), err
}

// place creates dir with the files atomically, so that a worker never imports a partly written
// package.
func place(files fs.FS, dir string) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return err
	}
	unfinished, err := os.MkdirTemp(filepath.Dir(dir), "new-")
	if err != nil {
		return err
	}
	err = os.CopyFS(unfinished, files)
	if err == nil {
		err = os.Rename(unfinished, dir)
	}
	if err != nil {
		_ = os.RemoveAll(unfinished)
		if _, there := os.Stat(dir); there == nil { // another process was quicker
			return nil
		}
	}
	return err
}
