//go:build unix

package process

import (
	"os"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/osproc"
)

// A reader that comes after the deadline still gets the result that the process wrote before it
// exited.
func TestResultIsReadAfterTheDeadline(t *testing.T) {
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	defer in.Close()
	in.WriteString("result")
	out.SetReadDeadline(time.Now().Add(-time.Second))
	x := &pipes{p: &osproc.Proc{Out: out}, result: make(chan []byte, 1)}
	x.read(1 << 20)
	if got := <-x.result; string(got) != "result" {
		t.Errorf("got %q, want the result that was in the pipe", got)
	}
}
