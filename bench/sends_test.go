package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestSends runs the whole scenario, against this checkout itself.
func TestSends(t *testing.T) {
	testenv.Extended(t)
	var out, errOut bytes.Buffer
	if code := run(t.Context(), []string{sendsArg, "-against", "..", "-only", "python", "-n", "2", "-runs", "1"}, &out, &errOut); code != exitOK {
		t.Fatalf("exit status %d, want 0:\n%s", code, &errOut)
	}
	if got := strings.Count(out.String(), "| python |"); got != 5 {
		t.Errorf("got\n%s\nwant a row for each of 5 ways of sending", &out)
	}
}
