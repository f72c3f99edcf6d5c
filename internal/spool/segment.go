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
	"github.com/magne-actors/magne-actors/internal/filesys"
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
	file filesys.File
	seed seed
	end  int64 // offset at which the next record is written
	open int

	unmarked []int64 // the offsets of the messages that are done, and have no record that says so

	hasLeftover bool // see dropLeftover
	damaged     bool // nothing more is appended, and the file is kept when all its messages are done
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
func segmentsOf(d disk, dir string) (segments, damaged []string, err error) {
	names, err := d.Names(dir)
	if err != nil {
		return nil, nil, err
	}
	for _, name := range names {
		path := filepath.Join(dir, name)
		switch filepath.Ext(name) {
		case segmentSuffix:
			segments = append(segments, path)
		case damagedSuffix:
			if wasSegment(d, path) {
				damaged = append(damaged, path)
			}
		}
	}
	slices.Sort(segments)
	return segments, damaged, nil
}

// sizeOf returns the total size of the files in bytes. It skips files that no longer exist.
func sizeOf(d disk, files ...[]string) (n int64) {
	for _, file := range slices.Concat(files...) {
		if info, err := d.Lstat(file); err == nil {
			n += info.Size()
		}
	}
	return n
}

// create creates and locks an empty segment, and fsyncs the directory.
func create(d disk, dir string, now time.Time) (*segment, error) {
	path := filepath.Join(dir, segmentName(now, os.Getpid()))
	fresh := path + newSuffix // a temporary name, so that no other process adopts the file before it is locked
	f, err := d.Open(fresh, os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return nil, err
	}
	head := append(make([]byte, 0, segmentHead), magic...)
	head = binary.BigEndian.AppendUint64(head, rand.Uint64())
	if err = d.Lock(f); err == nil {
		_, err = f.WriteAt(head, 0)
	}
	if err == nil {
		err = d.Rename(fresh, path)
	}
	if err == nil {
		err = filesys.SyncDir(d, dir)
	}
	if err != nil {
		_, _ = d.Remove(fresh), d.Remove(path) // the file has one of the two names
		return nil, errors.Join(err, f.Close())
	}
	return &segment{path: path, file: f, seed: seedOf(head), end: int64(segmentHead)}, nil
}

// adopt takes over a segment whose owner has exited, and returns it with its contents. The error is
// filelock.ErrLocked if another process still owns it, and errForeign if it is not a spool file.
func adopt(d disk, path string) (*segment, scanResult, error) {
	if err := readable(d, path); err != nil {
		return nil, scanResult{}, err
	}
	f, err := d.Open(path, os.O_RDWR)
	if err != nil {
		return nil, scanResult{}, err
	}
	if err := lockSame(d, f, path); err != nil {
		return nil, scanResult{}, errors.Join(err, f.Close())
	}
	text, err := readAll(f)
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
		if err = d.Rename(path, mine); err == nil {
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
func lockSame(d disk, f filesys.File, path string) error {
	if err := d.Lock(f); err != nil {
		return err
	}
	if !f.HasPath(path) {
		return filelock.ErrLocked
	}
	return nil
}

// append writes records to the end of the segment. After an error, the segment's valid contents are
// unchanged.
func (g *segment) append(b []byte) error {
	if g.hasLeftover { // a shorter record in its place would be followed by what looks like damage
		if err := g.dropLeftover(); err != nil {
			return err
		}
	}
	if _, err := g.file.WriteAt(b, g.end); err != nil {
		_ = g.dropLeftover() // if this fails, the leftover is a truncated record
		return err
	}
	g.end += int64(len(b))
	return nil
}

// dropLeftover removes what a failed write or fsync has left after the end.
func (g *segment) dropLeftover() error {
	err := g.file.Truncate(g.end)
	g.hasLeftover = err != nil
	return err
}

// writeMarks appends a "done" record for each message that lacks one.
func (g *segment) writeMarks() error {
	if g.damaged || len(g.unmarked) == 0 {
		return nil
	}
	var text []byte
	for _, at := range g.unmarked {
		text = g.seed.appendRecord(text, kindDone, func(b []byte) []byte { return binary.BigEndian.AppendUint64(b, uint64(at)) })
	}
	err := g.append(text)
	if err == nil {
		g.unmarked = nil
	}
	return err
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

// remove removes a segment whose messages are all done, or renames it if it is damaged.
func (g *segment) remove(d disk) (err error) {
	if g.damaged {
		err = d.Rename(g.path, strings.TrimSuffix(g.path, segmentSuffix)+damagedSuffix)
	} else {
		err = d.Remove(g.path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil // already deleted, which is fine because no message is left
	}
	return err
}
