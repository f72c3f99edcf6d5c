//go:build unix

package osproc

import (
	"errors"
	"io"
	"os"
	"testing"
	"time"
)

// expiredPipe returns a pipe that holds text and stays open, and whose read deadline has passed.
func expiredPipe(t *testing.T, text string) *os.File {
	t.Helper()
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { out.Close(); in.Close() })
	in.WriteString(text)
	out.SetReadDeadline(time.Now().Add(-time.Second))
	return out
}

// A reader that comes after the deadline still gets what the process wrote before it exited,
// and then gives up on a pipe that stays open.
func TestRepliesAreReadAfterTheDeadline(t *testing.T) {
	got, err := io.ReadAll(&PipeReader{File: expiredPipe(t, "reply")})
	if string(got) != "reply" || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("got %q and %v, want the reply and then the deadline", got, err)
	}
}

func TestOutputIsReadAfterTheDeadline(t *testing.T) {
	p := &Proc{sink: newSink(Log{}, time.Now)}
	p.pump(Stderr, expiredPipe(t, "last line\n"))
	if got := p.Tail(); len(got) != 1 || got[0].Text != "last line" {
		t.Errorf("got %v, want the line that was in the pipe", got)
	}
}
