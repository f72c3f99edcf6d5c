package units

import (
	"math"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	pattern := regexp.MustCompile(DurationPattern)
	for text, want := range map[string]time.Duration{
		"0": 0, "1h30m": 90 * time.Minute, "1d": Day, "+1d": Day, "1d12h": 36 * time.Hour, "1.5d": 36 * time.Hour,
		"2w1d500ms": 15*Day + 500*time.Millisecond, "-1d1h": -25 * time.Hour,
	} {
		if got, ok := ParseDuration(text); !ok || got != want || pattern.MatchString(text) != (want >= 0) {
			t.Errorf("%q: got %v, %v, and %v from the pattern, want %v", text, got, ok, pattern.MatchString(text), want)
		}
	}
	for _, text := range []string{"", "d", "1", "1d0", "1d12", "1d-1h", "1dd", "1 d", "1day", "--1d", "1..d", "200000d", "100000d100000d"} {
		if got, ok := ParseDuration(text); ok {
			t.Errorf("%q: got %v, want it refused", text, got)
		}
	}
}

func TestSuggestDuration(t *testing.T) {
	for text, want := range map[string]string{
		"2 days": "2d", "1 hour 30 mins": "1h30m", "1D": "1d", "500 ms": "500ms", "1M": "", "1 month": "", "soon": "", "1s": "",
	} {
		if got := SuggestDuration(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestRatesAreReadAndWritten(t *testing.T) {
	for text, want := range map[string]string{
		"100/s": "100/s", "100/second": "100/s", "100/sec": "100/s", "100 / min": "100/m", "5 per minute": "5/m", "0.5/s": "30/m", "10/10s": "1/s",
		"1000/d": "1000/d", "1000/day": "1000/d", "10_000/hour": "10000/h", "100/15m": "400/h", "100 per 15 minutes": "400/h", "1/100ms": "10/s",
		"1/7s": "1/7s", "3/7m": "3/7m", "1000/week": "1000/7d", "1000/31d": "1000/31d", "1/2d": "1/2d", "1000000/s": "1000000/s", "1/101s": "0.009901/s",
	} {
		r, err := ParseRate(text)
		if got := FormatRate(r.PerSecond(), 0); err != nil || got != want {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
		if again, err := ParseRate(want); err != nil || math.Abs(again.PerSecond()/r.PerSecond()-1) > 1e-4 {
			t.Errorf("%q: got %v, %v, want the rate %v", want, again, err, r)
		}
	}
	if got := FormatRate(2400/Day.Seconds(), Day); got != "2400/d" {
		t.Errorf("got %q, want 2400/d", got)
	}
}

func TestARefusedRateComesWithTheFormToWrite(t *testing.T) {
	for text, want := range map[string]string{
		"1,000/d": "1500/d", "1.000/d": "1500/d", "0,5/s": "1.5/s", "1000/month": "1000/30d", "5/M": "m for minutes", "5/Day": "lower case",
		"": "100/15m", "100": "100/15m", "5/0s": "100/15m", "-1/s": "100/15m", "fast": "100/15m", "1/999999w": "100/15m",
	} {
		if r, err := ParseRate(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v, want an error with %q", text, r, err, want)
		}
	}
}
