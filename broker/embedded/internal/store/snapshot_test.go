package store

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func takeSnapshot(t *testing.T, dir string) *Snapshot {
	t.Helper()
	snap, err := OpenSnapshot(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(snap.Close)
	if err := errors.Join(snap.Note(), snap.Confirm()); err != nil {
		t.Fatal(err)
	}
	return snap
}

func copyAll(to *os.File, from io.Reader) error {
	_, err := io.Copy(to, from)
	return err
}

func wantRestored(t *testing.T, snap *Snapshot, want map[Ref]string) {
	t.Helper()
	dir := t.TempDir()
	if err := snap.CopyTo(dir, copyAll); err != nil {
		t.Fatal(err)
	}
	s, x := open(t, Options{Dir: dir, ReserveBytes: 1})
	if diff := cmp.Diff(want, x.bodies()); diff != "" {
		t.Errorf("messages (-want +got):\n%s", diff)
	}
	if torn := s.Stats().Torn; torn != 0 {
		t.Errorf("Open has truncated %d bytes of the copy", torn)
	}
}

// putEach writes each of n messages of 1 KiB as a group of its own.
func putEach(t *testing.T, s *Store, x *memIndex, first, n uint64) {
	t.Helper()
	for seq := first; seq < first+n; seq++ {
		if err := x.put(s, strings.Repeat("x", kilobyte), nil, Ref{1, seq}); err != nil {
			t.Fatal(err)
		}
		flush(t, s)
	}
}

func smallStore(t *testing.T) (dir string, s *Store, x *memIndex) {
	t.Helper()
	dir = t.TempDir()
	s, x = open(t, Options{Dir: dir, SegmentBytes: MinSegmentBytes, ReserveBytes: 1})
	return dir, s, x
}

func rewriteFile(t *testing.T, path string, change func([]byte) []byte) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, change(b), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestSnapshotOutlastsTheDeletionOfItsFiles(t *testing.T) {
	dir, s, x := smallStore(t)
	putEach(t, s, x, 0, 10)
	want := x.bodies()
	snap := takeSnapshot(t, dir)
	for _, ref := range x.refs() {
		x.ack(s, ref)
	}
	putEach(t, s, x, 10, 10)
	if _, err := os.Stat(filepath.Join(dir, segmentName(1))); err == nil {
		t.Fatal("the store has not deleted its first segment")
	}
	wantRestored(t, snap, want)
}

func TestSnapshotNoticesWritesToOtherFiles(t *testing.T) {
	for name, change := range map[string]func(*testing.T, *Store, *memIndex){
		"a new segment": func(t *testing.T, s *Store, x *memIndex) { putEach(t, s, x, 1, 5) },
		"a new journal": func(t *testing.T, s *Store, _ *memIndex) {
			for range 5 { // the third value makes the store rewrite its journal
				if err := s.PutMeta("key", make([]byte, defaultJournalMin/3+kilobyte), nil); err != nil {
					t.Fatal(err)
				}
				flush(t, s)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir, s, x := smallStore(t)
			putEach(t, s, x, 0, 1)
			snap := takeSnapshot(t, dir)
			change(t, s, x)
			if err := errors.Join(snap.Note(), snap.Confirm()); !errors.Is(err, ErrChanged) {
				t.Errorf("got %v, want ErrChanged", err)
			}
		})
	}
}

func TestSnapshotLeavesOutAnInterruptedWrite(t *testing.T) {
	for name, interrupt := range map[string]func(t *testing.T, dir string){
		"of a record": func(t *testing.T, dir string) {
			rewriteFile(t, filepath.Join(dir, segmentName(1)), func(b []byte) []byte { return append(b, "half a record"...) })
		},
		"of a header": func(t *testing.T, dir string) {
			if err := os.WriteFile(filepath.Join(dir, segmentName(2)), []byte("half"), 0o600); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir, s, x := smallStore(t)
			putEach(t, s, x, 0, 2)
			closeStore(t, s)
			interrupt(t, dir)
			wantRestored(t, takeSnapshot(t, dir), x.bodies())
		})
	}
}

func TestSnapshotOfAnEmptyStore(t *testing.T) {
	dir, _, x := smallStore(t)
	wantRestored(t, takeSnapshot(t, dir), x.bodies())
}

// After a crash, the next start truncates the interrupted write, and writes later acks in its place.
func TestSnapshotNoticesAWriteThatWasUndone(t *testing.T) {
	dir, s, x := smallStore(t)
	putEach(t, s, x, 0, 1)
	closeStore(t, s)
	rewriteFile(t, filepath.Join(dir, segmentName(1)), func(b []byte) []byte { return append(b, strings.Repeat("?", 200)...) })
	snap := takeSnapshot(t, dir)
	s, x = open(t, Options{Dir: dir, ReserveBytes: 1})
	x.ack(s, Ref{1, 0})
	flush(t, s)
	putEach(t, s, x, 1, 1)
	if err := snap.CopyTo(t.TempDir(), copyAll); !errors.Is(err, ErrChanged) {
		t.Errorf("got %v, want ErrChanged", err)
	}
}

func TestSnapshotRefusesDamagedFiles(t *testing.T) {
	dir, s, x := smallStore(t)
	putEach(t, s, x, 0, 10)
	closeStore(t, s)
	rewriteFile(t, filepath.Join(dir, segmentName(1)), func(b []byte) []byte {
		b[500]++
		return b
	})
	err := takeSnapshot(t, dir).CopyTo(t.TempDir(), copyAll)
	if _, ok := errors.AsType[*CorruptError](err); !ok {
		t.Errorf("a changed byte: got %v, want a CorruptError", err)
	}
	if err := os.Remove(filepath.Join(dir, segmentName(2))); err != nil {
		t.Fatal(err)
	}
	_, err = OpenSnapshot(dir)
	if _, ok := errors.AsType[*CorruptError](err); !ok {
		t.Errorf("a missing segment: got %v, want a CorruptError", err)
	}
}
