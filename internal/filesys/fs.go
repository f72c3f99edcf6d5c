package filesys

import (
	"bytes"
	"errors"
	"io"
)

// FS is a file system. A file's contents are durable after File.Sync, and a directory's entries after Dir.Sync.
type FS interface {
	Open(name string, flag int) (File, error) // flag is as in os.OpenFile; a new file has mode 0600
	OpenDir(dir string) (Dir, error)
	Rename(from, to string) error
	Remove(name string) error
	List(dir string) ([]string, error) // the names of the regular files
	MakeDir(dir string) error          // also creates parent directories, and syncs them
	// Space returns the sizes in bytes of the file system that holds path, or zeros if they are unknown.
	Space(path string) (free, total int64)
}

// File is an open file.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Truncate(size int64) error
	Size() (int64, error)
	HasPath(name string) bool // reports whether the path name still refers to this file
	Sync() error
	DropCache(offset, length int64) error // syncs the file, and removes that range from the page cache
	Allocate(size int64) error            // reserves disk space as writing zeros would, or fails
}

// Dir is an open directory.
type Dir interface {
	io.Closer
	Sync() error
}

// SyncDir makes the entries of a directory durable.
func SyncDir(fs FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}

// cacheUnit is the largest unit in which Linux caches a file. It drops only whole units.
const cacheUnit = 2 << 20

// WriteAgain overwrites a part of a file with what it reads there, so that the next Sync stores it even if an
// earlier one has failed. If its error says that the disk is full, the file still reads as before.
func WriteAgain(f File, from, to int64) error {
	buffer := make([]byte, min(max(to-from, 0), cacheUnit))
	for from < to {
		unit := from - from%cacheUnit
		n, err := f.ReadAt(buffer[:min(to, unit+cacheUnit)-from], from)
		if n == 0 && errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if _, err := f.WriteAt(buffer[:n], from); err != nil {
			return err
		}
		if err := writeUncached(f, buffer[:n], from); err != nil {
			return errors.New(err.Error()) // the data may be gone, so this must not count as a disk that is only full
		}
		from += int64(n)
	}
	return nil
}

// writeUncached syncs data, which has just been written at offset, drops it from the page cache, and writes it once
// more. After a failed fsync, ext4 keeps new blocks marked as unwritten until their pages are dropped and written
// again. On other file systems the sync has already stored the data, so the second write may fail without loss.
func writeUncached(f File, data []byte, offset int64) error {
	if err := f.DropCache(offset-offset%cacheUnit, cacheUnit); err != nil {
		return err
	}
	_, err := f.WriteAt(data, offset)
	if err != nil && readsBack(f, data, offset) {
		return nil
	}
	return err
}

func readsBack(f File, data []byte, offset int64) bool {
	stored := make([]byte, len(data))
	n, _ := f.ReadAt(stored, offset)
	return bytes.Equal(stored[:n], data)
}
