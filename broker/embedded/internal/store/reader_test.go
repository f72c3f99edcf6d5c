package store

import (
	"os"
	"path/filepath"
	"testing"
)

// TestReaderAtTheEnd checks that read-ahead stops at the last complete group, and does not include
// part of the next one.
func TestReaderAtTheEnd(t *testing.T) {
	dir := t.TempDir()
	s, _ := open(t, Options{Dir: dir})
	add := func(body string) Loc {
		loc, err := s.Append(&Record{Body: []byte(body)}, []Ref{{1, 1}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		flush(t, s)
		return loc
	}
	var r Reader
	read := func(loc Loc, want string) {
		t.Helper()
		if m, err := r.Read(s, loc); err != nil || string(m.Body) != want {
			t.Errorf("got %v, %v, want %q", m, err, want)
		}
	}
	first := add("first")
	f, err := os.OpenFile(filepath.Join(dir, segmentName(first.Segment)), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(make([]byte, 1000), s.Stats().Bytes); err != nil {
		t.Fatal(err)
	}
	read(first, "first")
	read(add("second"), "second")
	read(first, "first")
}
