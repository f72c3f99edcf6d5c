package main

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestBacklog runs two of the workloads, with a few jobs.
func TestBacklog(t *testing.T) {
	testenv.Extended(t)
	testenv.Program(t, "python3")
	var out, errOut bytes.Buffer
	args := []string{backlogArg, "-setups", setupDefault, "-rows", "unique,raise", "-scale", "0.01", "-for", "100ms", "-o", "json"}
	if code := run(t.Context(), args, &out, &errOut); code != exitOK {
		t.Fatalf("exit status %d, want 0:\n%s", code, &errOut)
	}
	rows := json.NewDecoder(&out)
	for range 3 {
		var r backlogRow
		if err := rows.Decode(&r); err != nil || r.Ratio <= 0 || r.Note != "" {
			t.Errorf("got %+v, %v; want a ratio without a note", r, err)
		}
	}
}
