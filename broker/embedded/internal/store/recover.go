package store

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/magne-actors/magne-actors/internal/filesys"
)

// Open creates the directory if necessary, locks it, replays its contents into index and starts the
// committer. It returns a *LockedError if another process is using the directory, and a *CorruptError
// or *VersionError if the data cannot be read. In those cases the data is left unchanged.
func Open(o Options, index Index) (*Store, error) {
	o = o.withDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	if err := o.FS.MakeDir(o.Dir); err != nil {
		return nil, fmt.Errorf("store: make directory: %w", err)
	}
	lock, err := o.lock(o.Dir)
	if err != nil {
		return nil, err
	}
	dir, err := o.FS.OpenDir(o.Dir)
	if err != nil {
		lock.Close()
		return nil, fmt.Errorf("store: %w", err)
	}
	o.FS = keptDirFS{o.FS, dir}
	s := &Store{
		opts: o, index: index, lock: lock, dir: dir,
		wake: make(chan struct{}, 1), quit: make(chan struct{}), done: make(chan struct{}),
	}
	j := &journal{fs: o.FS, dir: o.Dir, min: o.JournalBytes, live: map[string][]byte{}}
	c := &committer{writer: writer{Store: s, journal: j}, space: space{Store: s}, compactor: compactor{Store: s}}
	if err := c.recover(); err != nil {
		c.closeFiles()
		return nil, err
	}
	c.begin(c.active.number, c.active.salt, uint32(c.active.size))
	// Goroutines: the store's committer. It ends at Close, also if the store has failed before.
	go c.run()
	return s, nil
}

// layout lists the store's files that are present in a directory.
type layout struct {
	segments []uint32 // segment numbers in ascending order
	journal  bool
}

func readLayout(fsys fsys, dir string) (layout, error) {
	names, err := fsys.List(dir)
	if err != nil {
		return layout{}, fmt.Errorf("store: %w", err)
	}
	var l layout
	for _, name := range names {
		if n, ok := segmentNumber(name); ok {
			l.segments = append(l.segments, n)
		}
		l.journal = l.journal || name == journalName
	}
	slices.Sort(l.segments)
	return l, nil
}

// check returns an error if the journal is missing or the segment numbers have a gap. The numbers
// need not start at 1, because old segments are deleted.
func (l layout) check() error {
	if !l.journal && len(l.segments) > 0 {
		return &CorruptError{File: journalName, Reason: "file is missing"}
	}
	for i, n := range l.segments {
		if want := l.segments[0] + uint32(i); n != want {
			return corrupt(want, 0, "file is missing")
		}
	}
	return nil
}

// recover replays the journal and all segments into the index, and truncates interrupted writes.
func (w *writer) recover() error {
	l, err := readLayout(w.opts.FS, w.opts.Dir)
	if err != nil {
		return err
	}
	if err := l.check(); err != nil {
		return err
	}
	cuts, err := w.replayJournal(l.journal)
	if err != nil {
		return err
	}
	more, err := w.replaySegments(l.segments)
	if err != nil {
		return err
	}
	for loc := range w.index.Locs() {
		seg := w.segs.get(loc.Segment)
		if seg == nil {
			return fmt.Errorf("store: the index has a message at %s, where there is no segment", loc)
		}
		seg.live++
	}
	// Change the files only now that all of them have been read successfully.
	for _, cut := range append(cuts, more...) {
		if err := w.truncateTail(cut); err != nil {
			return err
		}
	}
	return w.prepareFiles()
}

// tornTail is the end of a file that was left by an interrupted write.
type tornTail struct {
	f      file // nil if even the header is incomplete; the whole file is then removed
	name   string
	damage damage
}

func (w *writer) truncateTail(c tornTail) error {
	w.stats.Torn += c.damage.to - c.damage.from
	w.opts.Logger.Warn("truncated an incomplete write left by a crash", "file", c.name, "offset", c.damage.from,
		"bytes", c.damage.to-c.damage.from, "err", c.damage.reason)
	if c.f == nil {
		if err := w.opts.FS.Remove(filepath.Join(w.opts.Dir, c.name)); err != nil {
			return fmt.Errorf("store: remove an incomplete file: %w", err)
		}
		return syncDir(w.opts.FS, w.opts.Dir)
	}
	if err := c.f.Truncate(c.damage.from); err != nil {
		return fmt.Errorf("store: truncate %s: %w", c.name, err)
	}
	return nil
}

// prepareFiles syncs the recovered files and the directory, and then creates any missing files. The
// previous process may have crashed before its last fsync. Its data must reach the disk before
// anything that depends on it, such as new acks or a newer segment.
func (w *writer) prepareFiles() error {
	if w.journal.f != nil {
		if err := w.syncAgain(w.journal.f, journalName, w.journal.synced, w.journal.size); err != nil {
			return err
		}
	}
	for _, seg := range slices.Backward(w.segs.list) {
		if seg.file == nil {
			continue
		}
		if err := w.syncAgain(seg.file, segmentName(seg.number), w.synced, seg.size); err != nil {
			return err
		}
		break // a segment is synced before the next one is created
	}
	if err := syncDir(w.opts.FS, w.opts.Dir); err != nil {
		return err
	}
	if err := w.makeFiles(); err != nil {
		return err
	}
	w.journal.synced = w.journal.size
	w.synced = w.active.size
	w.journal.setLimit()
	return nil
}

// syncAgain writes the part of a file that no mark confirms once more, and syncs it. After a failed fsync, Linux
// keeps the data readable in the page cache, but no later fsync writes it.
//
// On a copy-on-write file system that needs space. A full disk must not prevent the start, or it would never drain.
func (w *writer) syncAgain(f file, name string, from, to int64) error {
	err := filesys.WriteAgain(f, from, to)
	if isFull(err) {
		if err = removeFile(w.opts.FS, w.opts.Dir, reserveName); err == nil {
			err = filesys.WriteAgain(f, from, to)
		}
	}
	if isFull(err) {
		w.opts.Logger.Warn("the disk is too full to write the end of a file again; if an fsync of it has failed, that part may not be on disk",
			"file", name, "offset", from, "bytes", to-from)
	} else if err != nil {
		return fmt.Errorf("store: write the end of %s again: %w", name, err)
	}
	return syncFile(f, name)
}

func (w *writer) makeFiles() error {
	if w.journal.f == nil {
		if err := w.journal.rewrite(); err != nil {
			return err
		}
	}
	if err := removePartial(w.opts.FS, w.opts.Dir, journalNew, nil); err != nil {
		return err
	}
	if w.active == nil {
		w.active = w.segs.getOrAdd(1, newSalt())
	}
	a := w.active
	if a.file != nil {
		return nil
	}
	f, err := createFile(w.opts.FS, w.opts.Dir, segmentName(a.number), header{kind: kindSegment, number: a.number, salt: a.salt})
	if err != nil {
		return err
	}
	a.file = f
	a.size = fileHeader
	return nil
}

// openLog opens a segment or the journal, and returns the file, its header and its size.
func openLog(fsys fsys, dir, name string, kind uint16, number uint32) (file, header, int64, error) {
	f, err := fsys.Open(filepath.Join(dir, name), os.O_RDWR)
	if err != nil {
		return nil, header{}, 0, fmt.Errorf("store: open: %w", err)
	}
	h, size, err := readHeader(f, name, kind, number)
	if err != nil {
		f.Close()
		return nil, header{}, size, err
	}
	return f, h, size, nil
}

func readHeader(f file, name string, kind uint16, number uint32) (header, int64, error) {
	size, err := f.Size()
	if err != nil {
		return header{}, 0, fmt.Errorf("store: open: %w", err)
	}
	b := make([]byte, min(size, fileHeader))
	if _, err := f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return header{}, 0, fmt.Errorf("store: read %s: %w", name, err)
	}
	h, err := parseHeader(b, name)
	if err == nil && (h.kind != kind || kind == kindSegment && h.number != number) {
		err = fmt.Errorf("the header belongs to another file (type %d, number %d)", h.kind, h.number)
	}
	if _, ok := errors.AsType[*VersionError](err); err != nil && !ok {
		err = &CorruptError{File: name, Segment: number, Reason: err.Error()}
	}
	return h, size, err
}

func (w *writer) replayJournal(exists bool) ([]tornTail, error) {
	if !exists {
		return nil, nil
	}
	j := w.journal
	f, h, size, err := openLog(w.opts.FS, w.opts.Dir, journalName, kindMeta, 0)
	if err != nil {
		return nil, err
	}
	j.f = f
	j.header = h
	r := replay{file: journalName, f: f, mark: markState{end: -1}}
	wk := walker{
		scanner: scanner{f: f, size: size, salt: h.salt, off: fileHeader}, kind: kindMeta, newest: true,
		record: func(kind byte, p []byte, off int64) error { return r.journal(j, kind, p, off) }, damage: r.damage,
	}
	if j.size, err = wk.walk(); err != nil {
		return nil, err
	}
	j.groups = r.mark.group
	j.synced = r.mark.synced
	j.clean = r.mark.clean(j.size)
	for _, key := range slices.Sorted(maps.Keys(j.live)) {
		if err := w.index.Meta(key, slices.Clone(j.live[key])); err != nil {
			return nil, fmt.Errorf("store: key %q: %w", key, err)
		}
	}
	return r.cuts, nil
}

func (w *writer) replaySegments(numbers []uint32) ([]tornTail, error) {
	r := replay{index: w.index}
	headerless, err := headerlessSegment(w.opts.FS, w.opts.Dir, numbers)
	if err != nil {
		return nil, err
	}
	if headerless != nil {
		r.cuts = append(r.cuts, *headerless)
		numbers = numbers[:len(numbers)-1]
	}
	for i, n := range numbers {
		if err := w.replaySegment(&r, n, i == len(numbers)-1); err != nil {
			return nil, err
		}
	}
	w.groups = r.mark.group
	return r.cuts, nil
}

// headerlessSegment returns the newest segment as a tornTail if a crash interrupted the writing of
// its header, and otherwise nil. Records are written only after the header is synced, so such a file
// holds no data, and the segment before it must be treated as the newest.
func headerlessSegment(fs fsys, dir string, numbers []uint32) (*tornTail, error) {
	if len(numbers) == 0 {
		return nil, nil
	}
	n := numbers[len(numbers)-1]
	f, err := fs.Open(filepath.Join(dir, segmentName(n)), os.O_RDONLY)
	if err != nil {
		return nil, fmt.Errorf("store: open: %w", err)
	}
	defer f.Close()
	_, size, err := readHeader(f, segmentName(n), kindSegment, n)
	if bad, ok := errors.AsType[*CorruptError](err); ok && size <= fileHeader {
		return &tornTail{name: bad.File, damage: damage{to: size, reason: bad.Reason}}, nil
	}
	return nil, err
}

func (w *writer) replaySegment(r *replay, n uint32, newest bool) error {
	name := segmentName(n)
	f, h, size, err := openLog(w.opts.FS, w.opts.Dir, name, kindSegment, n)
	if err != nil {
		return err
	}
	seg := w.segs.getOrAdd(n, h.salt)
	seg.file = f
	r.file = name
	r.seg = seg
	r.f = f
	r.mark.end = -1
	r.mark.synced = 0
	wk := walker{
		scanner: scanner{f: f, size: size, salt: h.salt, off: fileHeader, buf: r.buf}, kind: kindSegment, newest: newest,
		record: r.segment, damage: r.damage,
	}
	if seg.size, err = wk.walk(); err != nil {
		return err
	}
	r.buf = wk.buf[:0]
	w.active = seg
	w.synced = r.mark.synced
	w.clean = r.mark.clean(seg.size)
	if wk.ended && newest {
		w.active = w.segs.getOrAdd(n+1, newSalt())
		w.clean = false
	}
	return nil
}
