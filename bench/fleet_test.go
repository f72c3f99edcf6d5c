package main

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestFleet runs the whole scenario, with a small fleet.
func TestFleet(t *testing.T) {
	testenv.Extended(t)
	var out, errOut bytes.Buffer
	args := []string{fleetArg, "-instances", "2", "-schedules", "5", "-for", "200ms", "-runs", "1", "-o", "json"}
	if code := run(t.Context(), args, &out, &errOut); code != exitOK {
		t.Fatalf("exit status %d, want 0:\n%s", code, &errOut)
	}
	rows := json.NewDecoder(&out)
	for _, schedules := range []int{1, 5} {
		var r fleetRow
		if err := rows.Decode(&r); err != nil || r.Schedules != schedules || r.TaskBytes <= 0 || r.BytesRatio <= 0 {
			t.Errorf("got %+v, %v; want the figures for %d schedules", r, err, schedules)
		}
	}
}
