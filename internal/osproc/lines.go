package osproc

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
)

// Stream identifies stdout or stderr.
type Stream uint8

const (
	Stdout Stream = iota
	Stderr
)

func (s Stream) String() string { return [...]string{"stdout", "stderr"}[s] }

// Line is one line of a process's output, without the LF. It may contain arbitrary bytes.
type Line struct {
	Stream  Stream
	Time    time.Time // when the end of the line was read
	Text    string
	Cut     int // bytes removed from the end because the line was too long
	Dropped int // lines that the rate limit dropped just before this one
	// Mark identifies the task that printed the line. It is the text after the last mwp.MarkPrefix in
	// the same stream. Marks are not output lines: they do not count towards the rate limit or the
	// tail.
	Mark string
}

type rawLineKey struct{}

// WithRawLine returns the context for a log record that was made from l. It asks a log handler to write
// l as it is, in place of the record.
func WithRawLine(ctx context.Context, l Line) context.Context {
	return context.WithValue(ctx, rawLineKey{}, l)
}

// RawLine returns the line that was given to [WithRawLine], if any.
func RawLine(ctx context.Context) (Line, bool) {
	l, ok := ctx.Value(rawLineKey{}).(Line)
	return l, ok
}

// Log configures how a process's stdout and stderr are handled. The zero value keeps the last 64
// lines for Exit.Tail.
type Log struct {
	// Func is called with each line that passes the rate limit, one call at a time. No output is read
	// while it blocks, so a process that prints a lot will block too.
	Func    func(Line)
	MaxLine int     // longest line in bytes; default 16 KiB
	Rate    float64 // rate limit in lines per second; default: no limit
	Burst   int     // lines allowed in a burst above Rate; default 1000
	Tail    int     // lines kept for Proc.Tail and Exit.Tail; default 64, negative for none
}

// sink receives the lines of both streams.
type sink struct {
	mu      sync.Mutex
	log     Log
	now     func() time.Time
	tail    []Line // ring buffer of the last lines
	next    int    // index in tail that is overwritten next, once it is full
	tokens  float64
	last    time.Time // when tokens was last updated
	dropped int       // lines dropped since the last one that Func received
	marks   [2]string // the current mark of each stream
	total   atomic.Int64
}

func newSink(l Log, now func() time.Time) *sink {
	l.MaxLine = cmp.Or(l.MaxLine, 16<<10)
	l.Burst = cmp.Or(l.Burst, 1000)
	l.Tail = cmp.Or(l.Tail, 64)
	return &sink{log: l, now: now, tokens: float64(l.Burst), last: now()}
}

func (s *sink) add(stream Stream, text []byte, cut int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	text, mark, marked := bytes.Cut(text, []byte(mwp.MarkPrefix))
	line := Line{Stream: stream, Time: s.now(), Text: string(text), Cut: cut, Mark: s.marks[stream]}
	if cut > 0 { // the truncated part may have contained a mark, and no mark is better than a wrong one
		s.marks[stream] = ""
	} else if marked {
		s.marks[stream] = string(mark)
	}
	if marked && len(text) == 0 {
		return
	}
	s.addToTail(line) // even if the rate limit drops it, because a crash report needs the last lines
	if !s.allow(line.Time) {
		s.dropped++
		s.total.Add(1)
		return
	}
	line.Dropped = s.dropped
	s.dropped = 0
	if s.log.Func != nil {
		s.log.Func(line)
	}
}

// allow reports whether the rate limit, a token bucket, lets one more line pass.
func (s *sink) allow(now time.Time) bool {
	if s.log.Rate <= 0 {
		return true
	}
	s.tokens = min(float64(s.log.Burst), s.tokens+s.log.Rate*now.Sub(s.last).Seconds())
	s.last = now
	if s.tokens < 1 {
		return false
	}
	s.tokens--
	return true
}

func (s *sink) addToTail(line Line) {
	switch {
	case s.log.Tail < 0:
	case len(s.tail) < s.log.Tail:
		s.tail = append(s.tail, line)
	default:
		s.tail[s.next] = line
		s.next = (s.next + 1) % len(s.tail)
	}
}

// lines returns the last lines, oldest first.
func (s *sink) lines() []Line {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Concat(s.tail[s.next:], s.tail[:s.next])
}

// pendingDropped returns how many lines the rate limit has dropped since the last one that Func
// received.
func (s *sink) pendingDropped() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dropped
}

// pump reads a stream line by line until EOF or an error. The expected error is the read deadline
// that is set after the process has exited.
func (s *sink) pump(stream Stream, r io.Reader) {
	line := unfinishedLine{limit: s.log.MaxLine}
	buf := make([]byte, 4<<10)
	for {
		n, err := r.Read(buf)
		for rest := buf[:n]; len(rest) > 0; {
			part, after, whole := bytes.Cut(rest, []byte("\n"))
			rest = after
			line.write(part)
			if whole {
				s.add(stream, line.text, line.cut())
				line = unfinishedLine{limit: line.limit, text: line.text[:0]}
			}
		}
		if err != nil {
			break
		}
	}
	if line.length > 0 {
		s.add(stream, line.text, line.cut())
	}
}

// unfinishedLine collects a line of output. A progress bar rewrites its line after each carriage return, and would
// fill it before an error could follow. So a line that is too long loses the text between its first carriage return
// and its last update.
type unfinishedLine struct {
	limit    int
	text     []byte // the first limit bytes
	length   int
	start    int  // the length up to and including the first carriage return; 0 if there is none
	update   int  // where the text after the last carriage return begins
	returned bool // the last byte was a carriage return
	tooLong  bool // the output has exceeded the limit
}

// omitted stands for the updates that were removed from a line.
const omitted = "...\r"

// write adds output that has no line feed.
func (l *unfinishedLine) write(output []byte) {
	for part := range bytes.SplitAfterSeq(output, []byte("\r")) {
		if len(part) == 0 {
			continue
		}
		if l.returned && part[0] != '\r' {
			l.update = l.length
		}
		l.tooLong = l.tooLong || l.length+len(part) > l.limit
		if l.tooLong && l.update > l.start+len(omitted) {
			l.omitEarlierUpdates()
		}
		l.text = append(l.text, part[:min(len(part), l.limit-len(l.text))]...)
		l.length += len(part)
		l.returned = part[len(part)-1] == '\r'
		if l.returned && l.start == 0 {
			l.start = l.length
		}
	}
}

func (l *unfinishedLine) omitEarlierUpdates() {
	l.text = slices.Replace(l.text, min(l.start, len(l.text)), min(l.update, len(l.text)), []byte(omitted)...)
	l.text = l.text[:min(len(l.text), l.limit)]
	update := l.start + len(omitted)
	l.length -= l.update - update
	l.update = update
}

// cut returns how many bytes did not fit.
func (l *unfinishedLine) cut() int { return l.length - len(l.text) }
