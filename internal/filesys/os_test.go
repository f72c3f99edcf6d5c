package filesys

import (
	"bytes"
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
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

func TestWriteAgainChangesNothing(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	want := bytes.Repeat([]byte("1234567"), cacheUnit/3)
	if err := os.WriteFile(name, want, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := OS{}.Open(name, os.O_RDWR)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, part := range [][2]int64{{0, math.MaxInt64}, {5, cacheUnit + 5}, {9, 3}} {
		err := WriteAgain(f, part[0], part[1])
		if got, _ := os.ReadFile(name); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%v: got %d bytes and %v, want the same %d bytes", part, len(got), err, len(want))
		}
	}
}
