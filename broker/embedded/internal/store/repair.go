package store

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/magne-actors/magne-actors/internal/filesys"
)

// locker locks a directory until the result is closed.
type locker func(dir string) (io.Closer, error)

// damagedSuffix is appended to the name of a file that Repair replaces.
const damagedSuffix = ".damaged"

// Repair discards the unreadable parts of a directory so that Open succeeds, and reports what it
// discarded. Messages in those parts are lost, and messages whose acks were in them are delivered
// again. A file without a valid header is kept, with ".damaged" appended to its name. Copy the
// directory first.
func Repair(dir string, queues QueueNames) (Report, error) {
	return check(&checker{fs: filesys.OS{}, dir: dir, fix: true, queues: queues}, lockDir)
}

// Check is Fsck, or Repair if repair is true, on a test's file system. It takes no lock.
func Check(fs filesys.FS, dir string, queues QueueNames, repair bool) (Report, error) {
	return check(&checker{fs: fs, dir: dir, fix: repair, queues: queues}, noLock)
}

// walk reads all records of a file. A repair also writes again whatever an earlier repair can have written. If
// the fsync of that one has failed, its changes are only in the page cache; see syncAgain.
func (c *checker) walk(w *walker, f file, name string) error {
	if !c.fix {
		_, err := w.walk()
		return err
	}
	record := w.record
	w.record = func(kind byte, payload []byte, off int64) (err error) {
		switch kind {
		case recLost:
			err = writeAgain(f, off, off+recHeader)
		case recEnd:
			err = writeAgain(f, off, off+recHeader+int64(len(payload)))
		}
		return errors.Join(err, record(kind, payload, off))
	}
	if _, err := w.walk(); err != nil {
		return err
	}
	if err := writeAgain(f, 0, fileHeader); err != nil {
		return fmt.Errorf("store: repair: %w", err)
	}
	return syncFile(f, name)
}

// writeAgain overwrites a part of a file with what it reads there. Unlike filesys.WriteAgain it keeps the cache,
// whose other pages the repair has yet to read.
func writeAgain(f file, from, to int64) error {
	_, err := io.Copy(io.NewOffsetWriter(f, from), io.NewSectionReader(f, from, max(0, to-from)))
	return err
}

// markLost turns a damaged part of a file into a single recLost record, which readers skip. It
// truncates the file instead if the part is too short for a record or follows the segment's end
// record.
func (w *walker) markLost(f file, d damage) error {
	if d.from == d.to {
		return nil
	}
	if d.to-d.from < recHeader || w.ended {
		if err := f.Truncate(d.from); err != nil {
			return fmt.Errorf("store: repair: %w", err)
		}
		return syncFile(f, "the repaired file")
	}
	b := make([]byte, d.to-d.from)
	if _, err := f.ReadAt(b, d.from); err != nil {
		return fmt.Errorf("store: repair: %w", err)
	}
	b[8] = recLost
	endRecord(b, 0, w.salt)
	if _, err := f.WriteAt(b[:recHeader], d.from); err != nil {
		return fmt.Errorf("store: repair: %w", err)
	}
	return syncFile(f, "the repaired file")
}

// endSegment appends the end record to a closed segment that lacks one.
func endSegment(f file, salt, n uint32) error {
	size, err := f.Size()
	if err != nil {
		return fmt.Errorf("store: repair: %w", err)
	}
	if _, err := f.WriteAt(appendEnd(nil, salt, n+1), size); err != nil {
		return fmt.Errorf("store: repair: %w", err)
	}
	return syncFile(f, segmentName(n))
}

// emptySegment creates an empty segment in place of a missing one. It does nothing unless repairing.
func (c *checker) emptySegment(n uint32) error {
	if !c.fix {
		return nil
	}
	salt := newSalt()
	f, err := createFile(c.fs, c.dir, segmentName(n), header{kind: kindSegment, number: n, salt: salt})
	if err != nil {
		return err
	}
	defer f.Close()
	return endSegment(f, salt, n)
}

// emptyJournal creates an empty journal in place of a missing one. It does nothing unless repairing.
func (c *checker) emptyJournal() error {
	if !c.fix {
		return nil
	}
	j := journal{fs: c.fs, dir: c.dir}
	if err := j.rewrite(); err != nil {
		return err
	}
	return j.f.Close()
}

// renameDamaged appends damagedSuffix to the name of a file that has no valid header. It does nothing
// unless repairing.
func (c *checker) renameDamaged(name string) error {
	if !c.fix {
		return nil
	}
	path := filepath.Join(c.dir, name)
	if err := c.fs.Rename(path, path+damagedSuffix); err != nil {
		return fmt.Errorf("store: repair: %w", err)
	}
	return syncDir(c.fs, c.dir)
}
