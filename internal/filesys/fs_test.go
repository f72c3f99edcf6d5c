package filesys

import (
	"bytes"
	"errors"
	"syscall"
	"testing"
)

// failedFile is a file after a failed fsync: its data is only in the page cache.
type failedFile struct {
	File
	cache, disk []byte
	dirty       bool
	unwritten   bool // as on ext4, writes reach the disk only after the cache has been dropped
	writes      int
	fullAt      int // the number of the write that fails
}

func (f *failedFile) ReadAt(p []byte, off int64) (int, error) {
	return bytes.NewReader(f.cache).ReadAt(p, off)
}

func (f *failedFile) WriteAt(p []byte, off int64) (int, error) {
	f.writes++
	if f.writes == f.fullAt {
		return 0, syscall.ENOSPC
	}
	f.dirty = true
	return copy(f.cache[off:], p), nil
}

func (f *failedFile) Sync() error {
	if f.dirty && !f.unwritten {
		copy(f.disk, f.cache)
	}
	f.dirty = false
	return nil
}

func (f *failedFile) DropCache(int64, int64) error {
	err := f.Sync()
	copy(f.cache, f.disk)
	f.unwritten = false
	return err
}

func TestWriteAgainAfterAFailedSync(t *testing.T) {
	const data = "a job"
	for name, c := range map[string]struct {
		file failedFile
		lost bool
	}{
		"copy on write":                             {},
		"copy on write, full at once":               {file: failedFile{fullAt: 1}},
		"copy on write, full after the first write": {file: failedFile{fullAt: 2}},
		"ext4":                             {file: failedFile{unwritten: true}},
		"ext4, full at once":               {file: failedFile{unwritten: true, fullAt: 1}},
		"ext4, full after the first write": {file: failedFile{unwritten: true, fullAt: 2}, lost: true},
	} {
		f := &c.file
		f.cache = []byte(data)
		f.disk = make([]byte, len(data))
		err := WriteAgain(f, 0, int64(len(data)))
		if errors.Is(err, syscall.ENOSPC) { // the caller frees space, and tries again
			err = WriteAgain(f, 0, int64(len(data)))
		}
		err = errors.Join(err, f.Sync())
		if (err != nil) != c.lost || (string(f.disk) != data) != c.lost {
			t.Errorf("%s: got the error %v, and %q on disk; the data should be lost and reported: %v", name, err, f.disk, c.lost)
		}
	}
}
