package term

import (
	"bytes"
	"testing"
	"time"
)

// TestProgressLines: what looks says so, and what makes says that.
func TestProgressLines(t *testing.T) {
	var out bytes.Buffer
	p := &Progress{out: &out, shown: time.Time{}}
	p.Show(3, 10, "%d match", 2)
	p.shown = time.Time{}
	p.Step(4, 7, "made %d of %d", 4, 7)
	if want := "scanned 3 of 10, 2 match\nmade 4 of 7\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
