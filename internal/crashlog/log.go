package crashlog

import (
	"crypto/rand"
	"encoding/binary"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/filelock"
)

const (
	suffix = ".jobs"
	// keepFor is how long the crashes of a job are remembered after its last start.
	keepFor = 7 * 24 * time.Hour
)

// History is what earlier processes have noted about a job.
type History struct {
	Crashes uint16 // processes that have crashed while the job was running
	Alone   uint16 // those of them that were running no other job
	Started int64  // the job's last start, in Unix nanoseconds
}

// record is one fixed-size entry of a file. The first one has no key, and says whether any job without
// a key is running.
type record struct {
	Key uint64
	History
	Running bool
}

// Entry is the place of a job in the file.
type Entry struct {
	record
	index int
	runs  int // running jobs with this key
}

// Log is the crash log of one process.
type Log struct {
	dir     string
	logger  *slog.Logger
	isNew   bool
	lasting bool
	known   sync.Map     // the History of each key that has one
	keyed   atomic.Int64 // running jobs with a key
	others  atomic.Int64 // running jobs without one

	mu      sync.Mutex
	file    *os.File // nil until the first write
	created *os.File // the locked directory, if this process has created it
	name    string
	closed  bool
	entries map[uint64]*Entry
	free    []int // indexes that no entry has
}

// Open creates dir if necessary, and takes over the files that crashed or stopped processes have left there.
func Open(dir string, logger *slog.Logger) *Log {
	l := &Log{dir: dir, logger: logger, entries: map[uint64]*Entry{}}
	l.prepareDir()
	histories, crashed := merge(takeOver(dir), time.Now())
	l.lasting = l.lasting || crashed
	for key, h := range histories {
		l.known.Store(key, h)
		e := l.entry(key)
		e.History = h
		l.write(e.index, e.record)
	}
	return l
}

// takeOver returns the records of all files whose process has ended, and removes the files.
func takeOver(dir string) (all []record) {
	files, _ := os.ReadDir(dir) // without a directory there is nothing to take over
	for _, each := range files {
		name := filepath.Join(dir, each.Name())
		if filepath.Ext(name) != suffix {
			continue
		}
		f, err := os.Open(name)
		if err != nil {
			continue
		}
		if filelock.Exclusive(f) == nil && os.Remove(name) == nil { // only one process can remove it
			for r := (record{}); binary.Read(f, binary.LittleEndian, &r) == nil; {
				all = append(all, r)
			}
		}
		_ = f.Close() // it was only read
	}
	return all
}

// merge adds up the records of processes that have ended. A job counts as alone only if none of them
// ran another job, because replicas in one container are killed together.
func merge(records []record, now time.Time) (all map[uint64]History, crashed bool) {
	running := map[uint64]bool{}
	for _, r := range records {
		if r.Running {
			running[r.Key] = true
		}
	}
	all = map[uint64]History{}
	for _, r := range records {
		if r.Key == 0 || now.Sub(time.Unix(0, r.Started)) > keepFor || r.Crashes == 0 && !r.Running {
			continue
		}
		h := all[r.Key]
		h.Crashes = h.Crashes + r.Crashes
		h.Alone = h.Alone + r.Alone
		h.Started = max(h.Started, r.Started)
		if r.Running {
			h.Crashes = h.Crashes + 1
			crashed = true
			if len(running) == 1 {
				h.Alone++
			}
		}
		all[r.Key] = h
	}
	return all, crashed
}

// Find returns the history of a job, which is zero for most.
func (l *Log) Find(key uint64) (h History) {
	if l != nil {
		if found, ok := l.known.Load(key); ok {
			h = found.(History)
		}
	}
	return h
}

// Begin notes that a job starts. key is 0 for a job that needs no entry, and the result is then nil.
func (l *Log) Begin(key uint64) *Entry {
	if l == nil {
		return nil
	}
	if key == 0 {
		if l.others.Add(1) == 1 && l.keyed.Load() > 0 {
			l.noteOthers()
		}
		return nil
	}
	if l.keyed.Add(1) == 1 {
		l.noteOthers()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.entry(key)
	e.runs++
	e.Running = true
	e.Started = time.Now().UnixNano()
	l.write(e.index, e.record)
	return e
}

// End notes that a job has ended; e is the result of Begin. finished says that the job ran to its end,
// which clears its history.
func (l *Log) End(e *Entry, finished bool) {
	if l == nil {
		return
	}
	if e == nil {
		if l.others.Add(-1) == 0 && l.keyed.Load() > 0 {
			l.noteOthers()
		}
		return
	}
	if l.keyed.Add(-1) == 0 {
		defer l.noteOthers()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	e.runs--
	e.Running = e.runs > 0
	if finished {
		e.Crashes = 0
		e.Alone = 0
		l.known.Delete(e.Key)
	}
	l.write(e.index, e.record)
	if !e.Running && e.Crashes == 0 {
		delete(l.entries, e.Key)
		l.free = append(l.free, e.index)
	}
}

func (l *Log) noteOthers() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.write(0, record{Running: l.others.Load() > 0 && l.keyed.Load() > 0})
}

func (l *Log) entry(key uint64) *Entry {
	if l.entries[key] == nil {
		e := &Entry{record: record{Key: key}, index: len(l.entries) + 1}
		if n := len(l.free); n > 0 {
			e.index = l.free[n-1]
			l.free = l.free[:n-1]
		}
		l.entries[key] = e
	}
	return l.entries[key]
}

// write gives up for good after an error, because a stale entry could blame an innocent job.
func (l *Log) write(index int, r record) {
	if l.closed {
		return
	}
	data, err := binary.Append(nil, binary.LittleEndian, r)
	if err == nil && l.file == nil {
		err = l.create()
	}
	if err == nil {
		_, err = l.file.WriteAt(data, int64(index*len(data)))
	}
	if err != nil {
		l.logger.Warn("cannot note the running jobs, so a job that crashes the instance will not be found: set state_dir to a writable directory", "err", err)
		l.close(false)
	}
}

// create locks the file before it has the name under which other processes look for it.
func (l *Log) create() (err error) {
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		return err
	}
	l.name = filepath.Join(l.dir, rand.Text())
	if l.file, err = os.OpenFile(l.name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600); err != nil {
		return err
	}
	if filelock.Exclusive(l.file) != nil {
		return &os.PathError{Op: "lock", Path: l.name, Err: os.ErrPermission}
	}
	if err = os.Rename(l.name, l.name+suffix); err == nil {
		l.name += suffix
	}
	return err
}

// Close notes that the process is ending on purpose. Jobs that are still running are not blamed if it
// is killed after that.
func (l *Log) Close() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	keep := false
	for _, e := range l.entries {
		keep = keep || e.Crashes > 0
		l.write(e.index, record{Key: e.Key, History: e.History})
	}
	if keep {
		l.write(0, record{})
	}
	l.close(keep)
	_ = l.created.Close() // it may be nil or closed
}

func (l *Log) close(keep bool) {
	l.closed = true
	if l.file == nil {
		return
	}
	if !keep {
		_ = os.Remove(l.name) // the next process removes a file that is left
	}
	_ = l.file.Close() // the writes have been checked
	l.file = nil
}
