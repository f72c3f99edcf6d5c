//go:build unix

package filelock

import (
	"errors"
	"os"
	"testing"
)

func TestOnlySharedLocksCanBeHeldTogether(t *testing.T) {
	locks := map[string]func(*os.File) error{"exclusive": Exclusive, "shared": Shared}
	for _, c := range []struct {
		first, second string
		want          error
	}{
		{"exclusive", "exclusive", ErrLocked},
		{"exclusive", "shared", ErrLocked},
		{"shared", "exclusive", ErrLocked},
		{"shared", "shared", nil},
	} {
		dir := t.TempDir()
		open := func() *os.File {
			f, err := os.Open(dir)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = f.Close() })
			return f
		}
		first := open()
		if err := locks[c.first](first); err != nil {
			t.Fatal(err)
		}
		if err := locks[c.second](open()); !errors.Is(err, c.want) {
			t.Errorf("%s during %s: got %v, want %v", c.second, c.first, err, c.want)
		}
		_ = first.Close()
		if err := locks[c.second](open()); err != nil {
			t.Errorf("%s after %s has ended: got %v, want no error", c.second, c.first, err)
		}
	}
}
