package store

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"github.com/magne-actors/magne-actors/internal/filesys"
)

const (
	journalName = "journal"
	journalNew  = "journal.new"

	// The journal is rewritten when the file is more than twice the size of its current keys and
	// values, and also larger than this.
	defaultJournalMin = 1 << 20
)

// metaOp sets a journal key, or deletes it if value is nil.
type metaOp struct {
	key   string
	value []byte
	w     Waiter

	attempts int // how often its group has been abandoned
}

func newSalt() uint32 { return rand.Uint32() }

// journal is the file that records the PutMeta and DeleteMeta calls. It is small, so all current keys
// and values are also kept in memory for the next rewrite.
type journal struct {
	fs  fsys
	dir string

	f      file
	header header
	size   int64
	synced int64
	groups uint64
	clean  bool
	limit  int64 // file size above which the journal is rewritten
	min    int64 // lower bound for limit

	live      map[string][]byte
	liveBytes int64
}

// write appends ops to the file as one group. If the write fails, it truncates the file to its
// previous size and syncs it.
func (j *journal) write(ops []metaOp) error {
	buf := appendMark(nil, j.header.salt, j.groups+1, uint32(j.synced))
	for _, op := range ops {
		if op.value == nil {
			buf = appendDelete(buf, j.header.salt, op.key)
		} else {
			buf = appendPut(buf, j.header.salt, op.key, op.value)
		}
	}
	if _, err := j.f.WriteAt(buf, j.size); err != nil {
		if err := j.rollBack(); err != nil {
			return err
		}
		return fmt.Errorf("store: write the journal: %w", err)
	}
	j.groups++
	j.size += int64(len(buf))
	j.clean = false
	for _, op := range ops {
		j.set(op.key, op.value)
	}
	return nil
}

func (j *journal) rollBack() error {
	if err := j.f.Truncate(j.size); err != nil {
		return permanentError{fmt.Errorf("store: truncate the journal: %w", err)}
	}
	if err := syncFile(j.f, journalName); err != nil {
		return err
	}
	j.synced = j.size
	return nil
}

// set updates the in-memory keys: it stores value, or deletes the key if value is nil.
func (j *journal) set(key string, value []byte) {
	if old, ok := j.live[key]; ok {
		j.liveBytes -= putBytes(key, old)
		delete(j.live, key)
	}
	if value != nil {
		j.live[key] = value
		j.liveBytes += putBytes(key, value)
	}
}

func putBytes(key string, value []byte) int64 {
	return recHeader + 4 + int64(len(key)) + int64(len(value))
}

// needsRewrite reports whether the file has grown enough to be worth compacting.
func (j *journal) needsRewrite() bool { return j.size > j.limit }

// rewrite compacts the journal by replacing the file with one that has only the current keys. The old
// file remains valid until the new one has been synced and renamed over it.
func (j *journal) rewrite() error {
	h := header{kind: kindMeta, number: j.header.number + 1, salt: newSalt()}
	buf := appendMark(nil, h.salt, j.groups+1, fileHeader)
	for _, key := range slices.Sorted(maps.Keys(j.live)) {
		buf = appendPut(buf, h.salt, key, j.live[key])
	}
	size := fileHeader + int64(len(buf))
	buf = appendMark(buf, h.salt, j.groups+2, uint32(size))
	f, err := createFile(j.fs, j.dir, journalNew, h)
	if err != nil {
		return err
	}
	if err := j.replace(f, buf); err != nil {
		f.Close()
		return err
	}
	if j.f != nil {
		j.f.Close()
	}
	j.f = f
	j.header = h
	j.clean = true
	j.groups += 2
	j.size = fileHeader + int64(len(buf))
	j.synced = j.size
	j.setLimit()
	return nil
}

func (j *journal) setLimit() { j.limit = max(j.min, 2*j.liveBytes) }

func (j *journal) replace(f file, buf []byte) error {
	if _, err := f.WriteAt(buf, fileHeader); err != nil {
		return fmt.Errorf("store: rewrite the journal: %w", err)
	}
	if err := syncFile(f, journalNew); err != nil {
		return err
	}
	if err := j.fs.Rename(filepath.Join(j.dir, journalNew), filepath.Join(j.dir, journalName)); err != nil {
		return fmt.Errorf("store: rewrite the journal: %w", err)
	}
	return syncDir(j.fs, j.dir)
}

// createFile creates a file with a header and syncs both the file and its directory. If the header
// cannot be written, as on a full disk, it removes the file.
func createFile(fs fsys, dir, name string, h header) (file, error) {
	path := filepath.Join(dir, name)
	f, err := fs.Open(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return nil, &openError{err}
	}
	if _, err := f.WriteAt(h.append(nil), 0); err != nil {
		f.Close()
		return nil, removePartial(fs, dir, name, fmt.Errorf("store: create %s: %w", name, err))
	}
	if err := syncFile(f, name); err != nil {
		f.Close()
		return nil, err
	}
	if err := syncDir(fs, dir); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// syncDir syncs a directory. As with syncFile, the error is permanent.
func syncDir(fs fsys, dir string) error {
	if err := filesys.SyncDir(fs, dir); err != nil {
		return permanentError{fmt.Errorf("store: sync directory: %w", err)}
	}
	return nil
}
