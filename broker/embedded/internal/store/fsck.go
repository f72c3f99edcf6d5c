package store

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"unique"

	"github.com/magne-actors/magne-actors/internal/filesys"
)

// Report is the result of Fsck or Repair.
type Report struct {
	Files    int
	Bytes    int64
	Segments int
	Keys     int // number of keys in the journal
	Messages int // number of message records, including copied and acked ones
	Live     int // number of messages still queued, counted once per queue

	// Orphaned is the number of intact messages whose queue is missing from the journal, although the journal
	// has no record of its deletion. Open drops them, so Live does not include them.
	Orphaned int

	// Torn lists the ends of interrupted writes, which Open truncates. Nothing in them had been
	// confirmed.
	Torn []Problem
	// Problems lists the damage that prevents Open from reading the directory.
	Problems []Problem
}

// Problem describes a part of a file that cannot be read.
type Problem struct {
	File   string
	Offset int64
	Bytes  int64 // size of the damage; 0 if it is unknown or data is missing
	Reason string
}

// String returns file, offset and reason.
func (p Problem) String() string {
	return fmt.Sprintf("%s: offset %d, %d bytes: %s", p.File, p.Offset, p.Bytes, p.Reason)
}

// Fsck checks all files in a directory without changing them. It needs memory in proportion to the
// number of queued messages. Damaged data is listed in the report. The error is a *LockedError if a
// process is using the directory, or else the error that prevented reading it.
func Fsck(dir string, queues QueueNames) (Report, error) {
	return check(&checker{fs: filesys.OS{}, dir: dir, queues: queues}, lockShared)
}

// QueueNames returns the queues that journal entries declare, by their ids. If it is nil, every queue
// counts as declared.
type QueueNames func(journal map[string][]byte) map[uint32]string

// InUse reports whether a process has the directory open.
func InUse(dir string) bool {
	l, err := lockShared(dir)
	if err == nil {
		_ = l.Close() // it was opened for reading
	}
	_, locked := errors.AsType[*LockedError](err)
	return locked
}

// Contents returns the journal, and the routing key of each queued message. It takes no lock, so that a
// broker can start meanwhile, and it skips what it cannot read.
func Contents(dir string) (journal map[string][]byte, messages map[Ref]unique.Handle[string], err error) {
	c := &checker{fs: filesys.OS{}, dir: dir}
	_, err = check(c, noLock)
	return c.keys, c.live, err
}

// checker holds the state of one run of Fsck or Repair.
type checker struct {
	fs     fsys
	dir    string
	report Report
	live   map[Ref]unique.Handle[string] // the routing keys
	keys   map[string][]byte
	fix    bool // repair the damage that is found

	queues  QueueNames
	deleted map[uint32]string // the queues whose deletion the journal records
}

// check locks the directory and checks every segment, and then the journal.
func check(c *checker, lock locker) (Report, error) {
	if _, err := c.fs.List(c.dir); err != nil {
		return Report{}, fmt.Errorf("store: %w", err)
	}
	l, err := lock(c.dir)
	if err != nil {
		return Report{}, err
	}
	defer l.Close()
	layout, err := readLayout(c.fs, c.dir)
	if err != nil {
		return Report{}, err
	}
	c.live = map[Ref]unique.Handle[string]{}
	c.keys = map[string][]byte{}
	c.deleted = map[uint32]string{}
	newest, err := c.newest(layout.segments)
	if err != nil {
		return Report{}, err
	}
	for i, n := range layout.segments {
		if err := c.gap(layout.segments, i); err != nil {
			return Report{}, err
		}
		if err := c.segment(n, i >= newest); err != nil {
			return Report{}, err
		}
	}
	if err := c.journal(layout); err != nil {
		return Report{}, err
	}
	if c.fix { // an earlier repair may have failed before that
		if err := syncDir(c.fs, c.dir); err != nil {
			return Report{}, err
		}
	}
	c.countMessages()
	c.report.Keys = len(c.keys)
	return c.report, nil
}

// newest returns the index of the first segment that may end in an interrupted write. As in Open, that is the one
// before a headerless segment. A repair gives that one its end record instead.
func (c *checker) newest(numbers []uint32) (int, error) {
	headerless, err := headerlessSegment(c.fs, c.dir, numbers)
	if headerless != nil && !c.fix {
		return len(numbers) - 2, nil
	}
	if _, isDamage := errors.AsType[*CorruptError](err); isDamage {
		err = nil // the check of that segment reports it
	}
	return len(numbers) - 1, err
}

// countMessages sets Live and Orphaned. The messages of a deleted queue count as neither. They remain if the
// broker has crashed between writing the deletion and writing their acks.
func (c *checker) countMessages() {
	if c.queues == nil {
		c.report.Live = len(c.live)
		return
	}
	declared := c.queues(c.keys)
	for ref := range c.live {
		_, isDeclared := declared[ref.Queue]
		_, isDeleted := c.deleted[ref.Queue]
		switch {
		case isDeclared:
			c.report.Live++
		case !isDeleted:
			c.report.Orphaned++
		}
	}
}

func (c *checker) deleteKey(key string) {
	if value, exists := c.keys[key]; exists && c.queues != nil {
		maps.Copy(c.deleted, c.queues(map[string][]byte{key: value}))
	}
	delete(c.keys, key)
}

// gap reports any segments missing between numbers[i-1] and numbers[i]. A repair replaces them with
// empty ones.
func (c *checker) gap(numbers []uint32, i int) error {
	if i == 0 {
		return nil
	}
	for n := numbers[i-1] + 1; n < numbers[i]; n++ {
		c.problem(Problem{File: segmentName(n), Reason: "file is missing"})
		if err := c.emptySegment(n); err != nil {
			return err
		}
	}
	return nil
}

func (c *checker) problem(p Problem) { c.report.Problems = append(c.report.Problems, p) }

func (c *checker) journal(l layout) error {
	if !l.journal {
		if len(l.segments) > 0 {
			c.problem(Problem{File: journalName, Reason: "file is missing"})
			return c.emptyJournal()
		}
		return nil
	}
	w, f, err := c.open(journalName, kindMeta, 0, true)
	if err != nil {
		return err
	}
	if w == nil {
		return c.emptyJournal()
	}
	defer f.Close()
	w.record = func(kind byte, p []byte, _ int64) error {
		switch kind {
		case recPut:
			key, value := parsePut(p)
			c.keys[key] = bytes.Clone(value)
		case recDelete:
			c.deleteKey(string(p))
		}
		return nil
	}
	return c.walk(w, f, journalName)
}

func (c *checker) segment(n uint32, newest bool) error {
	name := segmentName(n)
	w, f, err := c.open(name, kindSegment, n, newest)
	if err != nil {
		return err
	}
	if w == nil {
		if newest {
			return nil
		}
		return c.emptySegment(n)
	}
	defer f.Close()
	c.report.Segments++
	w.record = func(kind byte, p []byte, _ int64) error { return c.record(kind, p) }
	if err := c.walk(w, f, name); err != nil {
		return err
	}
	if c.fix && !newest && !w.ended {
		return endSegment(f, w.salt, n)
	}
	return nil
}

// open opens a file for checking. If the file's header is invalid, it adds that to the report and
// returns a nil walker.
func (c *checker) open(name string, kind uint16, n uint32, newest bool) (*walker, file, error) {
	flag := os.O_RDONLY
	if c.fix {
		flag = os.O_RDWR
	}
	f, err := c.fs.Open(filepath.Join(c.dir, name), flag)
	if err != nil {
		return nil, nil, fmt.Errorf("store: open: %w", err)
	}
	h, size, err := readHeader(f, name, kind, n)
	c.report.Files++
	c.report.Bytes += size
	if bad, ok := errors.AsType[*CorruptError](err); ok {
		f.Close()
		p := Problem{File: name, Bytes: size, Reason: bad.Reason}
		if kind == kindSegment && newest && size <= fileHeader {
			c.report.Torn = append(c.report.Torn, p)
			return nil, nil, nil
		}
		c.problem(p)
		return nil, nil, c.renameDamaged(name)
	}
	if err != nil {
		f.Close()
		return nil, nil, err
	}
	w := &walker{scanner: scanner{f: f, size: size, salt: h.salt, off: fileHeader}, kind: kind, newest: newest}
	w.damage = func(d damage) error {
		p := Problem{File: name, Offset: d.from, Bytes: d.to - d.from, Reason: d.reason}
		if d.torn {
			c.report.Torn = append(c.report.Torn, p)
			return nil
		}
		c.problem(p)
		if c.fix {
			return w.markLost(f, d)
		}
		return nil
	}
	return w, f, nil
}

func (c *checker) record(kind byte, p []byte) error {
	switch kind {
	case recMessage, recCopy:
		raw, err := parseMessage(kind, p)
		if err != nil {
			return err // cannot happen: the scanner has validated the record
		}
		c.report.Messages++
		for b := raw.refs; len(b) > 0; b = b[refSize(kind):] {
			c.live[parseRef(b)] = unique.Make(string(raw.key))
		}
	case recAcks:
		for ; len(p) > 0; p = p[runBytes:] {
			c.acked(parseRef(p), le.Uint64(p[refBytes:]))
		}
	}
	return nil
}

// acked removes a range of messages from c.live. It iterates over the range or over the map,
// whichever is smaller, because a range can be far longer than the number of messages.
func (c *checker) acked(first Ref, last uint64) {
	if last-first.Seq >= uint64(len(c.live)) {
		for r := range c.live {
			if r.Queue == first.Queue && first.Seq <= r.Seq && r.Seq <= last {
				delete(c.live, r)
			}
		}
		return
	}
	for i := range last - first.Seq + 1 {
		delete(c.live, Ref{first.Queue, first.Seq + i})
	}
}
