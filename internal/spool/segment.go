package spool

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/filelock"
)

const (
	segmentSuffix = ".seg"
	damagedSuffix = ".damaged"
	newSuffix     = ".new" // added to the name of a segment while it is being created
)

// segment is a spool file that this process owns. Only the committer goroutine modifies it. The field
// open counts its messages that are not done.
type segment struct {
	path string
	file *os.File
	seed seed
	end  int64 // offset at which the next record is written
	open int

	damaged bool // nothing more is appended, and the file is kept when all its messages are done
}

// segmentName returns a file name that sorts by age. It is unique as long as the process's clock does
// not go back.
func segmentName(at time.Time, pid int) string {
	return fmt.Sprintf("%019d-%d%s", at.UnixNano(), pid, segmentSuffix)
}

// ownerOf returns the pid in a segment's name. It is used only for display.
func ownerOf(path string) int {
	_, rest, _ := strings.Cut(strings.TrimSuffix(filepath.Base(path), segmentSuffix), "-")
	pid, _ := strconv.Atoi(rest)
	return pid
}

// segmentsOf lists the segments in a directory, oldest first, and the damaged segments that were
// kept.
func segmentsOf(dir string) (segments, damaged []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, nil, err
	}
	for _, e := range entries {
		switch filepath.Ext(e.Name()) {
		case segmentSuffix:
			segments = append(segments, filepath.Join(dir, e.Name()))
		case damagedSuffix:
			if path := filepath.Join(dir, e.Name()); wasSegment(path) {
				damaged = append(damaged, path)
			}
		}
	}
	slices.Sort(segments)
	return segments, damaged, nil
}

// sizeOf returns the total size of the files in bytes. It skips files that no longer exist.
func sizeOf(files ...[]string) (n int64) {
	for _, file := range slices.Concat(files...) {
		if info, err := os.Stat(file); err == nil {
			n += info.Size()
		}
	}
	return n
}

// create creates and locks an empty segment, and fsyncs the directory.
func create(dir string, now time.Time, d disk) (*segment, error) {
	path := filepath.Join(dir, segmentName(now, os.Getpid()))
	fresh := path + newSuffix // a temporary name, so that no other process adopts the file before it is locked
	f, err := os.OpenFile(fresh, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	head := append(make([]byte, 0, segmentHead), magic...)
	head = binary.BigEndian.AppendUint64(head, rand.Uint64())
	if err = filelock.Exclusive(f); err == nil {
		_, err = d.writeAt(f, head, 0)
	}
	if err == nil {
		err = os.Rename(fresh, path)
	}
	if err == nil {
		err = syncDir(dir)
	}
	if err != nil {
		_, _ = os.Remove(fresh), os.Remove(path) // the file has one of the two names
		return nil, errors.Join(err, f.Close())
	}
	return &segment{path: path, file: f, seed: seedOf(head), end: int64(segmentHead)}, nil
}

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// adopt takes over a segment whose owner has exited, and returns it with its contents. The error is
// filelock.ErrLocked if another process still owns it, and errForeign if it is not a spool file.
func adopt(path string) (*segment, scanResult, error) {
	if err := readable(path); err != nil {
		return nil, scanResult{}, err
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, scanResult{}, err
	}
	if err := lockSame(f, path); err != nil {
		return nil, scanResult{}, errors.Join(err, f.Close())
	}
	text, err := os.ReadFile(path)
	if err == nil && !isOurs(path, text) {
		err = errForeign
	}
	if err != nil {
		return nil, scanResult{}, errors.Join(err, f.Close())
	}
	s := scan(text)
	g := &segment{path: path, file: f, seed: seedOf(text[:min(segmentHead, len(text))]), end: s.end, open: s.open(), damaged: s.damaged > 0}
	if !g.damaged && s.end >= int64(segmentHead) && s.end < int64(len(text)) {
		err = f.Truncate(s.end)
	}
	if err == nil {
		mine := filepath.Join(filepath.Dir(path), renamed(path))
		if err = os.Rename(path, mine); err == nil {
			g.path = mine
		}
	}
	if err != nil {
		return nil, scanResult{}, errors.Join(err, f.Close())
	}
	return g, s, nil
}

// renamed returns the segment's file name with this process's pid.
func renamed(path string) string {
	at, _, _ := strings.Cut(filepath.Base(path), "-")
	return fmt.Sprintf("%s-%d%s", at, os.Getpid(), segmentSuffix)
}

// lockSame locks f and checks that path still refers to it. Between opening and locking, the owner
// may have removed the file or another process may have adopted it.
func lockSame(f *os.File, path string) error {
	if err := filelock.Exclusive(f); err != nil {
		return err
	}
	there, err := leadsTo(path, f)
	if err == nil && !there {
		return filelock.ErrLocked
	}
	return err
}

// leadsTo reports whether path still refers to the open file f.
func leadsTo(path string, f *os.File) (bool, error) {
	mine, err := f.Stat()
	if err != nil {
		return false, err
	}
	there, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil && os.SameFile(mine, there), err
}

// append writes records to the end of the segment. After an error, the segment's valid contents are
// unchanged.
func (g *segment) append(b []byte, d disk) error {
	if _, err := d.writeAt(g.file, b, g.end); err != nil {
		_ = g.file.Truncate(g.end) // if this fails, the leftover is a truncated record or is overwritten later
		return err
	}
	g.end += int64(len(b))
	return nil
}

// mark appends to b a record that marks the message at the given offset as done.
func (g *segment) mark(b []byte, at int64) []byte {
	return g.seed.appendRecord(b, kindDone, func(b []byte) []byte { return binary.BigEndian.AppendUint64(b, uint64(at)) })
}

// read returns the message whose record is at the given offset.
func (g *segment) read(at, size int64) (*broker.Publication, error) {
	b := make([]byte, size)
	if _, err := g.file.ReadAt(b, at); err != nil {
		return nil, err
	}
	kind, payload, _, err := g.seed.parse(b)
	if err == nil && kind != kindPut {
		err = fmt.Errorf("expected a message, found a record of kind %q", kind)
	}
	if err != nil {
		return nil, err
	}
	p, _, err := decode(payload)
	return p, err
}

// retire closes a segment whose messages are all done. It removes the file, or renames it if it is
// damaged.
func (g *segment) retire() error {
	var err error
	if g.damaged {
		err = os.Rename(g.path, strings.TrimSuffix(g.path, segmentSuffix)+damagedSuffix)
	} else {
		err = os.Remove(g.path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil // already deleted, which is fine because no message is left
	}
	return errors.Join(err, g.file.Close())
}

// disk holds the file operations that tests replace to inject faults.
type disk struct {
	writeAt func(f *os.File, b []byte, at int64) (int, error)
	sync    func(*os.File) error
}

func realDisk() disk { return disk{(*os.File).WriteAt, (*os.File).Sync} }
