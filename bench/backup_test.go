package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestBackup runs the whole scenario, with little data.
func TestBackup(t *testing.T) {
	testenv.Extended(t)
	var out, errOut bytes.Buffer
	if code := run(t.Context(), []string{backupArg, "-mb", "10", "-runs", "1", "-o", "json"}, &out, &errOut); code != exitOK {
		t.Fatalf("exit status %d, want 0:\n%s", code, &errOut)
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	var last backupRow
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &last); err != nil {
		t.Fatal(err)
	}
	if len(lines) != 2 || last.Megabytes < 10 || last.Seconds <= 0 || last.With.PlainMS <= 0 || last.Without.RecordedMS <= 0 {
		t.Errorf("got\n%s\nwant 2 lines, the last with at least 10 MB and times above 0", &out)
	}
}
