package simdisk

import (
	"bytes"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/magne-actors/magne-actors/internal/filesys"
)

// Op is an operation that a hook can fail.
type Op string

// The operations. Create opens a file that may not exist yet, and Open opens any other file or a directory.
const (
	Open     Op = "open"
	Read     Op = "read"
	Create   Op = "create"
	Write    Op = "write"
	Sync     Op = "sync"
	Truncate Op = "truncate"
	Allocate Op = "allocate"
	Rename   Op = "rename"
	Remove   Op = "remove"
	SyncDir  Op = "syncdir"
)

// Changes reports whether the operation can change the disk.
func (o Op) Changes() bool { return o != Open && o != Read }

// Disk is a simulated file system. Directories exist implicitly, and syncing one syncs them all.
type Disk struct {
	mu       sync.Mutex
	names    map[string]*inode
	durable  map[string]*inode // the names that survive any power failure
	unsynced []nameChange
	hook     func(op Op, name string) error
	capacity int64
	hidden   bool
}

type nameChange struct {
	name string
	node *inode // nil if the name was removed
	from string // the previous name after a rename, which is atomic
}

// New returns an empty disk of unlimited size.
func New() *Disk {
	return &Disk{names: map[string]*inode{}, durable: map[string]*inode{}}
}

// SetHook sets a function that is called before each operation, with the file's base name. If it returns an
// error, the operation fails. A failed write stores the first half of its data. The hook may call the disk.
func (d *Disk) SetHook(hook func(op Op, name string) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.hook = hook
}

// SetCapacity limits the total size of the files. 0 means no limit.
func (d *Disk) SetCapacity(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.capacity = bytes
}

// SetHidden makes File.HasPath report false, as if the directory had been moved.
func (d *Disk) SetHidden(hidden bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.hidden = hidden
}

// Used returns the total size of the files.
func (d *Disk) Used() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.used()
}

func (d *Disk) used() (n int64) {
	for _, node := range d.names {
		n += node.space()
	}
	return n
}

// WriteFile creates or replaces a file durably, without calling the hook.
func (d *Disk) WriteFile(name string, data []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.names[name] = &inode{data: bytes.Clone(data), durable: bytes.Clone(data)}
	d.durable[name] = d.names[name]
}

// ReadFile returns the contents of a file, or nil if it does not exist. It does not call the hook.
func (d *Disk) ReadFile(name string) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	if n := d.names[name]; n != nil {
		return bytes.Clone(n.data)
	}
	return nil
}

// before calls the hook. The caller must not hold mu.
func (d *Disk) before(op Op, name string) error {
	d.mu.Lock()
	hook := d.hook
	d.mu.Unlock()
	if hook == nil {
		return nil
	}
	if err := hook(op, filepath.Base(name)); err != nil {
		return &fs.PathError{Op: string(op), Path: name, Err: err}
	}
	return nil
}

// Open implements filesys.FS. Of the flags, it knows O_CREATE, O_EXCL and O_TRUNC.
func (d *Disk) Open(name string, flag int) (filesys.File, error) {
	op := Open
	if flag&os.O_CREATE != 0 {
		op = Create
	}
	if err := d.before(op, name); err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.names[name]
	switch {
	case n == nil && op == Open:
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	case n == nil:
		n = &inode{}
		d.names[name] = n
		d.unsynced = append(d.unsynced, nameChange{name: name, node: n})
	case flag&os.O_EXCL != 0:
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrExist}
	case flag&os.O_TRUNC != 0:
		n.change(change{truncate: true})
	}
	return &file{d, n, name}, nil
}

// Rename implements filesys.FS.
func (d *Disk) Rename(from, to string) error {
	if err := d.before(Rename, to); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.names[from]
	if n == nil {
		return &fs.PathError{Op: "rename", Path: from, Err: fs.ErrNotExist}
	}
	delete(d.names, from)
	d.names[to] = n
	d.unsynced = append(d.unsynced, nameChange{name: to, node: n, from: from})
	return nil
}

// Remove implements filesys.FS.
func (d *Disk) Remove(name string) error {
	if err := d.before(Remove, name); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.names[name] == nil {
		return &fs.PathError{Op: "remove", Path: name, Err: fs.ErrNotExist}
	}
	delete(d.names, name)
	d.unsynced = append(d.unsynced, nameChange{name: name})
	return nil
}

// List implements filesys.FS.
func (d *Disk) List(dir string) ([]string, error) {
	if err := d.before(Open, dir); err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	var names []string
	for _, name := range slices.Sorted(maps.Keys(d.names)) {
		if filepath.Dir(name) == filepath.Clean(dir) {
			names = append(names, filepath.Base(name))
		}
	}
	return names, nil
}

// Space implements filesys.FS. It knows only of SetCapacity, as a real disk knows nothing of quotas.
func (d *Disk) Space(string) (free, total int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return max(0, d.capacity-d.used()), d.capacity
}

// MakeDir implements filesys.FS.
func (d *Disk) MakeDir(string) error { return nil }

// OpenDir implements filesys.FS.
func (d *Disk) OpenDir(dir string) (filesys.Dir, error) {
	if err := d.before(Open, dir); err != nil {
		return nil, err
	}
	return directory{d, dir}, nil
}

type directory struct {
	disk *Disk
	name string
}

func (directory) Close() error { return nil }

func (r directory) Sync() error {
	d := r.disk
	if err := d.before(SyncDir, r.name); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.durable = maps.Clone(d.names)
	d.unsynced = nil
	return nil
}
