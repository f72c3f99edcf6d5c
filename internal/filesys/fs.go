package filesys

import "io"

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
	Allocate(size int64) error // reserves disk space as writing zeros would, or fails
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
