package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestBatches runs the whole scenario, against this checkout itself.
func TestBatches(t *testing.T) {
	testenv.Extended(t)
	testenv.Conda(t, "python-new", "python3") // it has asyncpg
	var out, errOut bytes.Buffer
	if code := run(t.Context(), []string{batchesArg, "-against", "..", "-scale", "0.02", "-runs", "1"}, &out, &errOut); code != exitOK {
		t.Fatalf("exit status %d, want 0:\n%s", code, &errOut)
	}
	if strings.Count(out.String(), "| model |") != 3 || strings.Count(out.String(), "| inserts |") != 3 {
		t.Errorf("got\n%s\nwant three rows for each work", &out)
	}
}
