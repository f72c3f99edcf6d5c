package spool

import (
	"io/fs"
	"os"
	"testing/fstest"

	"github.com/magne-actors/magne-actors/internal/filelock"
	"github.com/magne-actors/magne-actors/internal/filesys"
	"github.com/magne-actors/magne-actors/internal/test/simdisk"
)

// OpenOn is like Open, on a simulated disk that only one process uses at a time.
func OpenOn(d *simdisk.Disk, o Options) (*Spool, error) { return open(o, simulated{d}) }

type simulated struct{ *simdisk.Disk }

func (d simulated) Names(dir string) ([]string, error) { return d.List(dir) }

func (d simulated) Lstat(path string) (fs.FileInfo, error) {
	return fstest.MapFS{"file": {Data: d.ReadFile(path)}}.Stat("file")
}

func (simulated) Lock(filesys.File) error { return nil }

// Lock takes a file as a process that owns it does.
func Lock(f *os.File) error { return filelock.Exclusive(f) }

// Bounds of records in the text of a segment, for tests that damage one.
func Bounds(text []byte) [][2]int64 {
	var b [][2]int64
	for _, f := range scan(text).puts {
		b = append(b, [2]int64{f.at, f.at + f.size})
	}
	return b
}
