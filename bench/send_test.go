package main

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestSend runs the whole scenario, with few jobs.
func TestSend(t *testing.T) {
	testenv.Slow(t)
	testenv.RabbitMQ(t) // skips the test if RabbitMQ is missing
	var out, errOut bytes.Buffer
	if code := run(t.Context(), []string{sendArg, "-n", "20", "-runs", "1", "-o", "json"}, &out, &errOut); code != exitOK {
		t.Fatalf("exit status %d, want 0:\n%s", code, &errOut)
	}
	for line := range bytes.Lines(out.Bytes()) {
		var r sendRow
		if err := json.Unmarshal(line, &r); err != nil || r.N != 20 || r.Micros <= 0 || r.Share <= 0 || len(r.Shares) != 1 {
			t.Errorf("got %s, %v", line, err)
		}
	}
}
