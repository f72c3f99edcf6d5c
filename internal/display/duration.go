package display

import (
	"fmt"
	"strings"
	"time"
)

// Duration formats a duration exactly, as one writes it in magne.yaml: 1h, not 1h0m0s.
func Duration(d time.Duration) string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}

// Age formats a duration for a terminal, in at most two units: 4.2s, 52s, 41m, 3h12m, 5d3h. A negative one is 0.0s.
func Age(d time.Duration) string {
	d = max(d, 0)
	switch {
	case d < 10*time.Second:
		return fmt.Sprintf("%.1fs", d.Truncate(100*time.Millisecond).Seconds())
	case d < time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d < 24*time.Hour:
		return fmt.Sprintf("%dh%02dm", d/time.Hour, d%time.Hour/time.Minute)
	}
	return fmt.Sprintf("%dd%dh", d/(24*time.Hour), d%(24*time.Hour)/time.Hour)
}

// Since returns the Age of t. It returns "-" for nil.
func Since(t *time.Time, now time.Time) string {
	if t == nil {
		return "-"
	}
	return Age(now.Sub(*t))
}

// Span formats a duration for a sentence, in one rounded unit: "90 seconds", "14 minutes". It uses
// minutes, hours or days once there are at least two of them.
func Span(d time.Duration) string {
	const day = 24 * time.Hour
	unit := time.Millisecond
	name := "millisecond"
	switch {
	case d >= 2*day:
		unit = day
		name = "day"
	case d >= 2*time.Hour:
		unit = time.Hour
		name = "hour"
	case d >= 2*time.Minute:
		unit = time.Minute
		name = "minute"
	case d >= time.Second:
		unit = time.Second
		name = "second"
	}
	return Quantity(max(1, int64(d.Round(unit)/unit)), name)
}

// Brief formats a duration for a table of the web UI: 40 s, 14 min, 5 h 30 min, 3 days.
func Brief(d time.Duration) string {
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%d s", max(d, 0)/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 10*time.Hour:
		return fmt.Sprintf("%d h %d min", d/time.Hour, d%time.Hour/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", d/time.Hour)
	}
	return Span(d)
}

// Precise is like Brief, but shows fractions of a second.
func Precise(d time.Duration) string {
	switch {
	case d < time.Second:
		return fmt.Sprintf("%d ms", max(d, 0).Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d < time.Hour:
		return fmt.Sprintf("%d min %d s", d/time.Minute, d%time.Minute/time.Second)
	}
	return Brief(d)
}
