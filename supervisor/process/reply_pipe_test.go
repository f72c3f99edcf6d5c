//go:build unix

package process

import (
	"errors"
	"io"
	"os"
	"testing"
	"time"
)

// A reader that comes after the deadline still gets what the process wrote before it exited,
// and then gives up on a pipe that stays open.
func TestRepliesAreReadAfterTheDeadline(t *testing.T) {
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	defer in.Close()
	in.WriteString("reply")
	out.SetReadDeadline(time.Now().Add(-time.Second))
	got, err := io.ReadAll(&replyPipe{file: out})
	if string(got) != "reply" || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("got %q and %v, want the reply and then the deadline", got, err)
	}
}
