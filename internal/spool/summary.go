package spool

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/magne-actors/magne-actors/internal/filelock"
)

// Summary describes the contents of a spool directory, for all processes that use it.
type Summary struct {
	Messages int       // messages that are still to be published
	Bytes    int64     // total size of all files
	Oldest   time.Time // when the oldest message was stored; zero if there is none
	Owners   []Owner   // processes whose segments contain messages
	Damaged  int64     // bytes that cannot be read
	Kept     []string  // damaged segments that were kept for inspection
	Foreign  []string  // files with the segment suffix that no spool has written
}

// Owner is a process that has written or taken over some of the messages.
type Owner struct {
	PID      int
	Alive    bool // the process is running and has locked its segments
	Messages int
}

// Look summarizes a spool directory without modifying it. A missing directory counts as empty.
func Look(dir string) (Summary, error) {
	var sum Summary
	var d osDisk
	segments, damaged, err := segmentsOf(d, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return sum, nil
	}
	if err != nil {
		return sum, fmt.Errorf("spool: %w", err)
	}
	sum.Bytes = sizeOf(d, segments, damaged)
	sum.Kept = damaged
	owners := map[Owner]int{}
	for _, path := range segments {
		var alive bool
		err := readable(d, path)
		if err == nil {
			alive, err = owned(d, path)
		}
		if err == nil {
			err = sum.count(path, Owner{PID: ownerOf(path), Alive: alive}, owners)
		}
		if errors.Is(err, errForeign) {
			sum.Foreign = append(sum.Foreign, path)
			continue
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a finished segment may have been removed meanwhile
			return sum, fmt.Errorf("spool: %w", err)
		}
	}
	for i := range sum.Owners {
		sum.Owners[i].Messages = owners[Owner{PID: sum.Owners[i].PID, Alive: sum.Owners[i].Alive}]
	}
	return sum, nil
}

func (sum *Summary) count(path string, who Owner, owners map[Owner]int) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if !isOurs(path, text) {
		return errForeign
	}
	s := scan(text)
	sum.Damaged += s.damaged
	n := s.open()
	if n == 0 {
		return nil
	}
	if owners[who] == 0 {
		sum.Owners = append(sum.Owners, who)
	}
	owners[who] += n
	sum.Messages += n
	for i := range s.puts {
		if p := &s.puts[i]; !p.done && (sum.Oldest.IsZero() || p.put.Before(sum.Oldest)) {
			sum.Oldest = p.put
		}
	}
	return nil
}

// owned reports whether a process has locked the segment.
func owned(d disk, path string) (bool, error) {
	f, err := d.Open(path, os.O_RDONLY)
	if err != nil {
		return false, err
	}
	defer f.Close() // also releases the lock
	err = d.Lock(f)
	if errors.Is(err, filelock.ErrLocked) {
		return true, nil
	}
	return false, err
}

// Drop discards all waiting messages of s and deletes the damaged segments that were kept. It returns
// the number of messages. Do not call it while Flush or Drain is running.
func (s *Spool) Drop() (int, error) {
	s.mu.Lock()
	n := s.ready.Len() + len(s.later)
	for e := s.ready.Front(); e != nil; e = e.Next() {
		s.markLocked(e.Value.(*entry))
	}
	for _, e := range s.later {
		s.markLocked(e)
	}
	s.ready.Init()
	s.later = nil
	s.stats.Withdrawn += int64(n)
	s.mu.Unlock()
	s.wakeCommitter()
	_, damaged, err := segmentsOf(s.disk, s.o.Dir)
	for _, path := range damaged {
		err = errors.Join(err, s.disk.Remove(path))
	}
	return n, err
}
