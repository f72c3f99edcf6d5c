package filesys

import (
	"errors"
	"io/fs"
	"os"
	"testing"
)

func TestMakeDirFailsIfTheWorkingDirectoryCannotBeSearched(t *testing.T) {
	if os.Geteuid() == 0 {
		t.Skip("not applicable: root may search any directory")
	}
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.Chmod(dir, 0); err != nil {
		t.Fatal(err)
	}
	defer os.Chmod(dir, 0o700)
	if err := (OS{}).MakeDir("a/b"); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("got %v, want a denied permission", err)
	}
}
