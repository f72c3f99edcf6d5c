package embedded

import (
	"os"
	"path/filepath"
)

// isOwnDir reports whether a data directory is for nothing else: it is new, or has the default name.
func isOwnDir(dir string) bool {
	_, err := os.Stat(dir)
	isNew := dir != "" && err != nil
	return isNew || filepath.Base(dir) == "magne-data"
}

// ignoreInGit keeps the jobs in dir from being committed with the project around it.
func ignoreInGit(dir string) {
	name := filepath.Join(dir, ".gitignore")
	if _, err := os.Lstat(name); err != nil {
		_ = os.WriteFile(name, []byte("*\n"), 0o600) // a full disk must not prevent the start
	}
}
