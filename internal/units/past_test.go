package units

import (
	"testing"
	"time"
)

func TestParseSince(t *testing.T) {
	now := time.Date(2027, 1, 1, 9, 0, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"8:10":                "2027-01-01T08:10:00+01:00",
		"18:10:05":            "2026-12-31T18:10:05+01:00",
		"18:10 on 30 Dec":     "2026-12-30T18:10:00+01:00",
		"18:10 on 3 Jan 2025": "2025-01-03T18:10:00+01:00",
		"2h":                  "2027-01-01T07:00:00+01:00",
		"25:00":               "",
	} {
		got, ok := ParseSince(text, now)
		if ok != (want != "") || ok && got.Format(time.RFC3339) != want {
			t.Errorf("%s: got %v, %t, want %q", text, got, ok, want)
		}
	}
}
