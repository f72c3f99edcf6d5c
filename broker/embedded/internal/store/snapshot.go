package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/magne-actors/magne-actors/internal/filesys"
)

// ErrChanged means that the store has replaced a file or a part of one, so that a Snapshot no longer describes one
// moment. A new Snapshot may succeed.
var ErrChanged error = changedError{}

type changedError struct{}

func (changedError) Error() string { return "the broker's files have changed" }

// FilesChanged identifies the error for callers that cannot import this package.
func (changedError) FilesChanged() {}

// tailBytes is how much of the end of a file is compared to notice that the store has undone a write.
const tailBytes = 1024

// Snapshot is what a crash at one moment would have left of a data directory. It takes no lock, and the process
// that uses the directory does not wait for it.
//
// The store appends to its files, so their lengths describe a moment. A Snapshot keeps the files open, and can
// therefore still read one that compaction has deleted.
type Snapshot struct {
	dir      string
	end      logEnd
	journal  *snapshotFile
	segments []*snapshotFile // oldest first
}

// logEnd identifies the segment to which the store appends.
type logEnd struct {
	number  uint32
	isEmpty bool // it has no records, and possibly no complete header
}

type snapshotFile struct {
	file
	name   string
	kind   uint16
	number uint32
	length int64
	tail   []byte // the last bytes before length, if the store may still change the file
}

// OpenSnapshot opens the files of a data directory. The caller then calls Note and Confirm, and finally Close.
func OpenSnapshot(dir string) (*Snapshot, error) {
	l, end, err := readLogEnd(dir)
	if err != nil {
		return nil, err
	}
	if !l.journal {
		return nil, &CorruptError{File: journalName, Reason: "file is missing"}
	}
	s := &Snapshot{dir: dir, end: end}
	if err := s.openFiles(l); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// readLogEnd lists a directory. The layout leaves out a newest segment without records.
func readLogEnd(dir string) (l layout, end logEnd, err error) {
	if l, err = readLayout(filesys.OS{}, dir); err != nil || len(l.segments) == 0 {
		return l, end, err
	}
	if err := l.check(); err != nil {
		again, _ := readLayout(filesys.OS{}, dir) // a listing is not atomic
		if !slices.Equal(again.segments, l.segments) {
			return l, end, ErrChanged
		}
		return l, end, err
	}
	last := len(l.segments) - 1
	info, err := os.Stat(filepath.Join(dir, segmentName(l.segments[last])))
	if err != nil {
		return l, end, changedIfMissing(err)
	}
	end = logEnd{number: l.segments[last], isEmpty: info.Size() <= fileHeader}
	if end.isEmpty {
		l.segments = l.segments[:last]
	}
	return l, end, nil
}

func changedIfMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return ErrChanged
	}
	return err
}

func (s *Snapshot) openFiles(l layout) (err error) {
	if s.journal, err = s.open(journalName, kindMeta, 0); err != nil {
		return err
	}
	for _, n := range l.segments {
		f, err := s.open(segmentName(n), kindSegment, n)
		if err != nil {
			return err
		}
		s.segments = append(s.segments, f)
		if f.length, err = f.Size(); err != nil {
			return err
		}
	}
	return nil
}

func (s *Snapshot) open(name string, kind uint16, number uint32) (*snapshotFile, error) {
	f, err := filesys.OS{}.Open(filepath.Join(s.dir, name), os.O_RDONLY)
	if err != nil {
		return nil, changedIfMissing(err)
	}
	return &snapshotFile{file: f, name: name, kind: kind, number: number}, nil
}

// Note makes the present the moment of the snapshot. It takes a few system calls, and may be repeated.
func (s *Snapshot) Note() error {
	if err := s.journal.noteEnd(); err != nil || len(s.segments) == 0 {
		return err
	}
	if err := s.segments[len(s.segments)-1].noteEnd(); err != nil {
		return err
	}
	length, err := s.journal.Size()
	if err == nil && length != s.journal.length {
		return ErrChanged // the log may have messages for a queue that the noted journal lacks
	}
	return err
}

func (f *snapshotFile) noteEnd() (err error) {
	if f.length, err = f.Size(); err != nil {
		return err
	}
	f.tail, err = f.readTail()
	return err
}

func (f *snapshotFile) readTail() ([]byte, error) {
	tail := make([]byte, min(f.length, tailBytes))
	_, err := f.ReadAt(tail, f.length-int64(len(tail)))
	if errors.Is(err, io.EOF) {
		return nil, ErrChanged
	}
	return tail, err
}

// Confirm returns ErrChanged if the store may have been writing to other files at the last Note.
func (s *Snapshot) Confirm() error {
	_, end, err := readLogEnd(s.dir)
	if err == nil && (end != s.end || !s.journal.HasPath(filepath.Join(s.dir, journalName))) {
		return ErrChanged
	}
	return err
}

// files returns the journal last, because Open refuses a copy that lacks it.
func (s *Snapshot) files() []*snapshotFile { return append(slices.Clone(s.segments), s.journal) }

// Bytes returns the size of the snapshot.
func (s *Snapshot) Bytes() (sum int64) {
	for _, f := range s.files() {
		sum += f.length
	}
	return sum
}

// Journal returns the keys and values of the journal.
func (s *Snapshot) Journal() (map[string][]byte, error) {
	j := &journal{live: map[string][]byte{}}
	r := replay{file: journalName}
	_, err := s.journal.walk(s.journal.file, true, func(kind byte, p []byte, off int64) error { return r.journal(j, kind, p, off) })
	return j.live, err
}

// CopyTo writes the snapshot into dir, which Open can then use. write copies the contents of one file. CopyTo reads
// each copy again to verify its checksums, and syncs it. It needs memory for the largest message.
func (s *Snapshot) CopyTo(dir string, write func(to *os.File, from io.Reader) error) error {
	files := s.files()
	for i, f := range files {
		mayBeTorn := i >= len(files)-2
		if err := f.copyTo(dir, mayBeTorn, write); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(dir, lockName), nil, 0o600) // commands recognize a data directory by this file
}

func (f *snapshotFile) copyTo(dir string, mayBeTorn bool, write func(to *os.File, from io.Reader) error) error {
	to, err := os.OpenFile(filepath.Join(dir, f.name), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer to.Close() // Sync has reported any failed write
	if err := write(to, io.NewSectionReader(f, 0, f.length)); err != nil {
		return err
	}
	if err := f.checkTail(); err != nil {
		return err
	}
	end, err := f.walk(filesys.OSFile{File: to}, mayBeTorn, func(byte, []byte, int64) error { return nil })
	if err != nil {
		return err
	}
	if err := to.Truncate(end); err != nil { // the moment may be in the middle of a write
		return err
	}
	return to.Sync()
}

// checkTail notices that the store has truncated the file, as it does on a full disk and after a crash. The
// bytes that it has written there since are from after the moment.
func (f *snapshotFile) checkTail() error {
	if f.tail == nil {
		return nil
	}
	tail, err := f.readTail()
	if err == nil && !bytes.Equal(tail, f.tail) {
		return ErrChanged
	}
	return err
}

// walk reads the records in f or in its copy, and returns where they end.
func (f *snapshotFile) walk(in file, mayBeTorn bool, record func(kind byte, payload []byte, off int64) error) (int64, error) {
	h, _, err := readHeader(in, f.name, f.kind, f.number)
	if err != nil {
		return 0, err
	}
	w := walker{scanner: scanner{f: in, size: f.length, salt: h.salt, off: fileHeader}, kind: f.kind, newest: mayBeTorn, record: record}
	w.damage = func(d damage) error {
		if d.torn {
			return nil
		}
		return &CorruptError{File: f.name, Segment: f.number, Offset: d.from, Reason: d.reason}
	}
	end, err := w.walk()
	if err != nil {
		return 0, fmt.Errorf("check %s: %w", f.name, err)
	}
	return end, nil
}

// Close closes the files, which frees the space of those that were deleted meanwhile.
func (s *Snapshot) Close() {
	for _, f := range s.files() {
		if f != nil {
			_ = f.Close() // it was opened for reading
		}
	}
}
