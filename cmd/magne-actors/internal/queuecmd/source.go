package queuecmd

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
)

// source is a file of lines that people have written or saved, or stdin.
type source struct {
	name  string // in messages
	in    io.Reader
	start int64 // where it begins; -1 for what can be read only once
	close func()
}

// openSource opens a file; - is stdin. close it.
func openSource(e *term.Env, name string) (*source, error) {
	s := &source{name: "stdin", in: e.Stdin, start: -1, close: func() {}}
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		s.name, s.in, s.close = name, f, func() { _ = f.Close() }
	}
	if f, ok := s.in.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			if s.start, err = f.Seek(0, io.SeekCurrent); err != nil {
				s.start = -1
			}
		}
	}
	return s, nil
}

// keep copies what can be read only once into a file, so that it can be read again.
func (s *source) keep() error {
	if s.start >= 0 {
		return nil
	}
	f, err := os.CreateTemp("", "magne-actors-*.jsonl") // mode 0600
	if err != nil {
		return err
	}
	remove := func() { _ = os.Remove(f.Name()) }
	remove() // at once, where a system can do that: nothing is left when the command is killed
	before := s.close
	s.close = func() {
		_ = f.Close()
		remove()
		before()
	}
	if _, err = io.Copy(f, s.in); err != nil {
		return fmt.Errorf("%s: %w", s.name, err)
	}
	s.in, s.start = f, 0
	return s.rewind()
}

// rewind has the lines begin anew.
func (s *source) rewind() error {
	_, err := s.in.(io.Seeker).Seek(s.start, io.SeekStart)
	return err
}

// line is one line of a source.
type line struct {
	number int
	text   []byte // until the next one
}

// lines are those that are not blank. An error says where it is, ends them, and has the
// line, too. Longer ones than longest are an error.
func (s *source) lines(longest int) iter.Seq2[line, error] {
	return func(yield func(line, error) bool) {
		in := bufio.NewReader(term.Text(s.in))
		var text []byte
		for l := (line{number: 1}); ; l.number++ {
			var err error
			text, err = readLine(in, text[:0], longest)
			last := errors.Is(err, io.EOF)
			if (err == nil || last) && !utf8.Valid(text) {
				err, last = errors.New("not UTF-8: save the file as UTF-8"), false // JSON would have other letters in their place
			}
			if err != nil && !last {
				yield(l, s.at(l, err))
				return
			}
			if l.text = bytes.TrimRight(text, " \t\r\n"); len(l.text) > 0 && !yield(l, nil) || last {
				return
			}
		}
	}
}

// readLine appends a line to b. With io.EOF it is the last one. A bufio.Scanner would look
// at a long one again with each piece that comes.
func readLine(in *bufio.Reader, b []byte, longest int) ([]byte, error) {
	for {
		part, err := in.ReadSlice('\n')
		if len(b)+len(part) > longest {
			return b, fmt.Errorf("the line is longer than %d MiB", longest>>20)
		}
		if b = append(b, part...); !errors.Is(err, bufio.ErrBufferFull) {
			return b, err
		}
	}
}

// at says where an error is.
func (s *source) at(l line, err error) error { return fmt.Errorf("%s:%d: %w", s.name, l.number, err) }
