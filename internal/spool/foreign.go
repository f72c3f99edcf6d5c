package spool

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// errForeign means that a file was not written by a spool.
var errForeign = errors.New("not a spool file")

// isOurs reports whether a file may be a segment written by this package, judging by its name or, in
// case it was renamed, by its first bytes. The spool never modifies or removes any other file.
func isOurs(path string, text []byte) bool {
	return len(text) >= segmentHead && string(text[:len(magic)]) == magic ||
		regexp.MustCompile(`^\d{19}-\d+\`+segmentSuffix+`$`).MatchString(filepath.Base(path))
}

// wasSegment reports whether a file with damagedSuffix is a segment. The embedded broker uses that suffix too.
func wasSegment(d disk, path string) bool {
	if readable(d, path) != nil {
		return false
	}
	head := make([]byte, segmentHead)
	if f, err := d.Open(path, os.O_RDONLY); err == nil {
		_, _ = f.ReadAt(head, 0) // if this fails, the name decides
		_ = f.Close()
	}
	return isOurs(strings.TrimSuffix(path, damagedSuffix)+segmentSuffix, head)
}

// readable returns errForeign unless path is a regular file. Opening a named pipe would block.
func readable(d disk, path string) error {
	info, err := d.Lstat(path)
	if err == nil && !info.Mode().IsRegular() {
		return errForeign
	}
	return err
}

// staleAfter is the age at which an unlocked .new file counts as left by a crash. A running process
// locks the file right after creating it.
const staleAfter = time.Minute

// removeStale removes .new files left by a process that crashed while creating a segment. They
// contain no messages.
func (s *Spool) removeStale() {
	ours := regexp.MustCompile(`^\d{19}-\d+\` + segmentSuffix + `\` + newSuffix + `$`)
	names, _ := s.disk.Names(s.o.Dir) // adopt has just read the directory without an error
	for _, name := range names {
		if !ours.MatchString(name) {
			continue
		}
		path := filepath.Join(s.o.Dir, name)
		info, err := s.disk.Lstat(path)
		if err != nil || !info.Mode().IsRegular() || time.Since(info.ModTime()) < staleAfter {
			continue
		}
		taken, err := owned(s.disk, path)
		if err == nil && !taken {
			err = s.disk.Remove(path)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.o.Logger.Warn("cannot remove a temporary file that a crash left in the spool: it holds no messages, so you can delete it", "file", path, "err", err)
		}
	}
}

// ignore logs a warning about a foreign file, once per file.
func (s *Spool) ignore(path string) {
	if s.foreign[path] {
		return
	}
	s.foreign[path] = true
	s.o.Logger.Warn("the spool directory contains a file that is not a spool file and is ignored: move it elsewhere", "file", path)
}
