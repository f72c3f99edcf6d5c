//go:build unix && (!linux || portable)

package osproc

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// TestParsePS covers the time formats of the different systems.
func TestParsePS(t *testing.T) {
	day := time.Date(2026, 12, 1, 9, 5, 7, 0, time.UTC)
	got := parsePS("    1     0     1 Ss    12345   12:34.56 Tue Dec  1 09:05:07 2026    \n" + // macOS
		" 4711   1  4711 S+ 20 1-02:03:04 Tue Dec  1 09:05:07 2026\n" + // Linux
		" 4712   1  4711 Z  0 0:00.00 Tue Dec  1 09:05:07 2026\n" +
		"ps: a warning\n")
	want := table{
		1:    {ppid: 0, pgrp: 1, start: day, stat: Stat{State: 'S', RSS: 12345 << 10, CPU: 12*time.Minute + 34560*time.Millisecond}},
		4711: {ppid: 1, pgrp: 4711, start: day, stat: Stat{State: 'S', RSS: 20 << 10, CPU: 26*time.Hour + 3*time.Minute + 4*time.Second}},
	}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(row{})); diff != "" {
		t.Error(diff)
	}
}
