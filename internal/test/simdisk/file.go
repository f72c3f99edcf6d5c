package simdisk

import (
	"bytes"
	"io/fs"
	"math"
	"syscall"
)

type inode struct {
	data     []byte // what reads see
	durable  []byte
	unsynced []change
	reserved int64 // set by Allocate
}

// change is a write at off, or a truncation to the size off.
type change struct {
	truncate bool
	off      int64
	data     []byte
}

func (c change) apply(b []byte) []byte {
	if c.truncate {
		return resize(b, c.off)
	}
	b = resize(b, max(int64(len(b)), c.off+int64(len(c.data))))
	copy(b[c.off:], c.data)
	return b
}

func resize(b []byte, size int64) []byte {
	if missing := size - int64(len(b)); missing > 0 {
		return append(b, make([]byte, missing)...)
	}
	return b[:size]
}

func (n *inode) change(c change) {
	n.unsynced = append(n.unsynced, c)
	n.data = c.apply(n.data)
}

func (n *inode) space() int64 { return max(int64(len(n.data)), n.reserved) }

type file struct {
	disk *Disk
	node *inode
	name string
}

// maxSize returns the size up to which the file can grow. The caller must hold the disk's lock.
func (f *file) maxSize() int64 {
	if f.disk.capacity == 0 {
		return math.MaxInt64
	}
	return f.node.space() + max(0, f.disk.capacity-f.disk.used())
}

func (f *file) ReadAt(p []byte, off int64) (int, error) {
	if err := f.disk.before(Read, f.name); err != nil {
		return 0, err
	}
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	return bytes.NewReader(f.node.data).ReadAt(p, off)
}

// WriteAt writes what fits on the disk.
func (f *file) WriteAt(p []byte, off int64) (int, error) {
	err := f.disk.before(Write, f.name)
	if err != nil {
		p = p[:len(p)/2]
	}
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if room := max(0, f.maxSize()-off); room < int64(len(p)) {
		p = p[:room]
		err = &fs.PathError{Op: "write", Path: f.name, Err: syscall.ENOSPC}
	}
	if len(p) > 0 {
		f.node.change(change{off: off, data: bytes.Clone(p)})
	}
	return len(p), err
}

func (f *file) Truncate(size int64) error {
	if err := f.disk.before(Truncate, f.name); err != nil {
		return err
	}
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	f.node.change(change{truncate: true, off: size})
	return nil
}

// Sync stores the file's size even if it fails, so the lost writes read as zeros after a reboot.
func (f *file) Sync() error {
	err := f.disk.before(Sync, f.name)
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	n := f.node
	for _, c := range n.unsynced {
		if err == nil || c.truncate {
			n.durable = c.apply(n.durable)
		}
	}
	n.durable = resize(n.durable, int64(len(n.data)))
	n.unsynced = nil
	return err
}

func (f *file) Size() (int64, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	return int64(len(f.node.data)), nil
}

func (f *file) HasPath(name string) bool {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	return !f.disk.hidden && f.disk.names[name] == f.node
}

// Allocate reserves the space without changing the file's size.
func (f *file) Allocate(size int64) error {
	if err := f.disk.before(Allocate, f.name); err != nil {
		return err
	}
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if size > f.maxSize() {
		return &fs.PathError{Op: "allocate", Path: f.name, Err: syscall.ENOSPC}
	}
	f.node.reserved = max(f.node.reserved, size)
	return nil
}

// DropCache does nothing, because this disk stores a page whenever it is written again.
func (f *file) DropCache(int64, int64) error { return nil }

func (f *file) Close() error { return nil }
