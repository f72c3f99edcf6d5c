package spool

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/internal/filelock"
)

const (
	// maxBatch limits the number of bytes that are written per fsync.
	maxBatch = 4 << 20
	// maxSegment is the size in bytes at which a new segment is started. One message that cannot be
	// published keeps its whole segment on disk.
	maxSegment = 4 << 20
)

// commit runs the committer, the only goroutine that modifies the files. It exits after Close. If it
// panics, the queued Put calls fail with an error.
func (s *Spool) commit() {
	defer close(s.done)
	defer s.shutdown()
	for {
		<-s.wake
		for {
			puts, marks, orphans, closed := s.take()
			if len(puts)+len(marks) == 0 && !orphans {
				if closed {
					return
				}
				break
			}
			if orphans {
				s.adoptOrLog()
			}
			s.writePuts(puts)
			s.writeMarks(marks)
			s.updateSize()
		}
	}
}

// take removes and returns the committer's next batch of work.
func (s *Spool) take() (puts []*put, marks []*entry, orphans, closed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for bytes := 0; n < len(s.puts) && (n == 0 || bytes < maxBatch); n++ {
		bytes += len(s.puts[n].payload)
	}
	puts, s.puts = s.puts[:n:n], s.puts[n:]
	marks, s.marks = s.marks, nil
	closed = s.failure != nil
	orphans, s.orphans = s.orphans && !closed, false
	return puts, marks, orphans, closed
}

// shutdown runs when the committer exits, after Close or a panic. It fails the queued Put calls and
// closes the segments.
func (s *Spool) shutdown() {
	r := recover() // a callback passed to Put may have panicked
	err := ErrClosed
	if r != nil {
		err = fmt.Errorf("%w: %v", ErrClosed, r)
		s.o.Logger.Error("the spool has failed", "dir", s.o.Dir, "err", err)
	}
	s.mu.Lock()
	if s.failure == nil {
		s.failure = err
	}
	puts := s.puts
	s.puts = nil
	s.mu.Unlock()
	for _, p := range puts {
		p.done(nil, err)
	}
	for g := range s.segments {
		if g.open == 0 {
			s.retire(g)
		} else {
			_ = g.writeMarks() // a failure was logged at the first attempt
			s.close(g)
		}
	}
}

// size returns the total size of the directory's files.
func (s *Spool) size() (int64, error) {
	segments, damaged, err := segmentsOf(s.disk, s.o.Dir)
	if errors.Is(err, os.ErrNotExist) { // activate recreates a missing directory
		return 0, nil
	}
	return sizeOf(s.disk, segments, damaged), err
}

// updateSize stores the current size of the directory in the statistics.
func (s *Spool) updateSize() {
	used, err := s.size()
	if err != nil {
		return
	}
	s.mu.Lock()
	s.stats.Bytes = used
	s.mu.Unlock()
}

// writePuts writes and fsyncs as many messages as fit, and calls the callback of every message.
func (s *Spool) writePuts(puts []*put) {
	if len(puts) == 0 {
		return
	}
	used, err := s.size()
	if err != nil {
		for _, p := range puts {
			s.refuse(p, explain(err))
		}
		return
	}
	room := s.o.MaxBytes - used - int64(segmentHead)
	fit := 0
	for ; fit < len(puts); fit++ {
		if room -= int64(recordHead + len(puts[fit].payload)); room < 0 {
			break
		}
	}
	entries, err := s.write(puts[:fit])
	for i, p := range puts {
		switch {
		case err != nil:
			s.refuse(p, err)
		case i >= fit:
			s.refuse(p, fmt.Errorf("%w: its size limit is %d bytes", ErrFull, s.o.MaxBytes))
		default:
			s.accept(p, entries[i])
		}
	}
}

// write appends messages to the active segment and fsyncs it.
func (s *Spool) write(puts []*put) ([]*entry, error) {
	if len(puts) == 0 {
		return nil, nil
	}
	if err := s.activate(); err != nil {
		return nil, explain(err)
	}
	g := s.active
	start := s.active.end
	var text []byte
	entries := make([]*entry, len(puts))
	for i, p := range puts {
		from := len(text)
		text = g.seed.appendRecord(text, kindPut, func(b []byte) []byte { return append(b, p.payload...) })
		entries[i] = &entry{in: g, at: start + int64(from), size: int64(len(text) - from), put: p.at}
	}
	err := g.append(text)
	if err == nil {
		if err = g.file.Sync(); err != nil {
			// After a failed fsync the kernel may discard the data, so stop using this file and
			// accept none of these messages.
			g.end = start
			err = errors.Join(err, g.dropLeftover())
		}
	}
	if err != nil {
		s.seal()
		return nil, explain(err)
	}
	g.open += len(entries)
	return entries, nil
}

// activate makes sure that there is an active segment with room for more messages. It also checks
// that the file has not been deleted, because data written to a deleted file is lost when the process
// exits.
func (s *Spool) activate() error {
	if g := s.active; g != nil {
		switch {
		case !g.file.HasPath(g.path):
			s.o.Logger.Error("the spool's files were deleted: their messages are lost if this process exits before it has published them; "+
				"new messages are written to new files", "dir", s.o.Dir, "file", g.path, "waiting", g.open)
		case g.end < maxSegment:
			return nil
		}
		s.seal()
	}
	if err := s.disk.MakeDir(s.o.Dir); err != nil {
		return err
	}
	g, err := create(s.disk, s.o.Dir, time.Now())
	if err != nil {
		return err
	}
	s.active = g
	s.segments[g] = struct{}{}
	return nil
}

// seal stops adding messages to the active segment, so that the next message starts a new one.
func (s *Spool) seal() {
	g := s.active
	s.active = nil
	if g.open == 0 {
		s.retire(g)
	}
}

func explain(err error) error {
	if isFull(err) {
		return fmt.Errorf("%w: %w", ErrFull, err)
	}
	return fmt.Errorf("spool: %w", err)
}

func (s *Spool) accept(p *put, e *entry) {
	s.mu.Lock()
	s.entries[e] = struct{}{}
	s.held++
	s.stats.Accepted++
	s.mu.Unlock()
	p.done(s.release(e), nil)
}

func (s *Spool) refuse(p *put, err error) {
	s.mu.Lock()
	s.stats.Refused++
	shouldLog := errors.Is(err, ErrFull) && time.Since(s.loggedFull) >= time.Minute
	if shouldLog {
		s.loggedFull = time.Now()
	}
	s.mu.Unlock()
	if shouldLog {
		s.o.Logger.Warn("the spool is full, so further messages wait for the broker", "dir", s.o.Dir, "err", err,
			"do", "find out why the broker accepts no messages; to spool more, raise the spool's size limit or free disk space")
	}
	p.done(nil, err)
}

// writeMarks appends a "done" record for each finished message, and removes segments whose messages
// are all done. It does not fsync, because a lost record only causes a duplicate.
func (s *Spool) writeMarks(marks []*entry) {
	changed := map[*segment]bool{}
	for _, e := range marks {
		e.in.damaged = e.in.damaged || e.lost
		e.in.open--
		e.in.unmarked = append(e.in.unmarked, e.at)
		changed[e.in] = true
	}
	for g := range changed {
		switch {
		case g.open == 0 && g == s.active:
			s.seal()
		case g.open == 0:
			s.retire(g)
		default:
			s.mark(g)
		}
	}
}

func (s *Spool) mark(g *segment) {
	if err := g.writeMarks(); err != nil {
		s.o.Logger.Warn("cannot mark published messages in the spool: they may be published again after a restart", "file", g.path, "err", err)
	}
}

// retire removes and closes a segment whose messages are all done.
func (s *Spool) retire(g *segment) {
	if err := g.remove(s.disk); err != nil {
		s.o.Logger.Warn("cannot remove a spool file that is no longer needed: check the disk and the directory's permissions", "file", g.path, "err", err)
		s.mark(g)
	} else {
		g.unmarked = nil
	}
	s.close(g)
}

func (s *Spool) close(g *segment) {
	delete(s.segments, g)
	s.unmarked += len(g.unmarked)
	_ = g.file.Close() // every accepted message was already fsynced
}

// adoptOrLog calls adopt and logs any error, for use while the spool is running.
func (s *Spool) adoptOrLog() {
	if err := s.adopt(); err != nil {
		s.o.Logger.Warn("cannot take over the messages that another process left in the spool", "err", err)
	}
}

// adopt takes over the segments that no running process has locked.
func (s *Spool) adopt() error {
	paths, _, err := segmentsOf(s.disk, s.o.Dir)
	if err != nil {
		return fmt.Errorf("spool: %w", err)
	}
	for _, path := range paths {
		g, found, err := adopt(s.disk, path)
		if errors.Is(err, filelock.ErrLocked) || errors.Is(err, os.ErrNotExist) {
			continue
		}
		if errors.Is(err, errForeign) {
			s.ignore(path)
			continue
		}
		if err != nil {
			return fmt.Errorf("spool: take over %s: %w", path, err)
		}
		s.takeOver(g, &found)
	}
	s.removeStale()
	s.updateSize()
	return nil
}

func (s *Spool) takeOver(g *segment, found *scanResult) {
	s.segments[g] = struct{}{}
	if found.damaged > 0 {
		s.o.Logger.Error("a spool file is damaged: its readable messages are published, and the file is kept",
			"file", g.path, "damaged_bytes", found.damaged, "readable", g.open)
	}
	s.mu.Lock()
	s.stats.Damaged += found.damaged
	for _, f := range found.puts {
		if !f.done {
			e := &entry{in: g, at: f.at, size: f.size, put: f.put}
			s.entries[e] = struct{}{}
			s.addReady(e)
		}
	}
	s.mu.Unlock()
	if g.open == 0 {
		s.retire(g)
	}
}

// isFull reports whether err means that the disk is full, or that a quota or file size limit was
// reached.
func isFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.EFBIG)
}
