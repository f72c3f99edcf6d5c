package display

import (
	"testing"
	"time"
)

func TestFormatsOfDurations(t *testing.T) {
	for d, want := range map[time.Duration][4]string{
		250 * time.Millisecond:       {"250ms", "250 milliseconds", "0 s", "250 ms"},
		90 * time.Second:             {"1m30s", "90 seconds", "1 min", "1 min 30 s"},
		10 * time.Minute:             {"10m", "10 minutes", "10 min", "10 min 0 s"},
		5*time.Hour + 30*time.Minute: {"5h30m", "6 hours", "5 h 30 min", "5 h 30 min"},
		72 * time.Hour:               {"72h", "3 days", "3 days", "3 days"},
	} {
		if got := [4]string{Duration(d), Span(d), Brief(d), Precise(d)}; got != want {
			t.Errorf("%v: got %q, want %q", d, got, want)
		}
	}
}

func TestAge(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-time.Second:                   "0.0s", // clocks of two machines
		0:                              "0.0s",
		9990 * time.Millisecond:        "9.9s",
		59999 * time.Millisecond:       "59s",
		time.Minute:                    "1m",
		time.Hour - 1:                  "59m",
		3*time.Hour + 2*time.Minute:    "3h02m",
		24 * time.Hour:                 "1d0h",
		100*24*time.Hour + 5*time.Hour: "100d5h",
	} {
		if got := Age(d); got != want {
			t.Errorf("Age(%v) = %q, want %q", d, got, want)
		}
	}
}
