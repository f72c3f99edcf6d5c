package health

import (
	"strconv"
	"time"
)

// Number has commas between the thousands of a count: 1,240.
func Number(n int64) string {
	text := strconv.FormatInt(max(n, 0), 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// Count is "1 task" or "1,240 tasks".
func Count(n int64, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return Number(n) + " " + what + "s"
}

// Span is a time in the largest unit of which it has two: "90 seconds", "14 minutes".
func Span(d time.Duration) string {
	const day = 24 * time.Hour
	unit, name := time.Millisecond, "millisecond"
	switch {
	case d >= 2*day:
		unit, name = day, "day"
	case d >= 2*time.Hour:
		unit, name = time.Hour, "hour"
	case d >= 2*time.Minute:
		unit, name = time.Minute, "minute"
	case d >= time.Second:
		unit, name = time.Second, "second"
	}
	return Count(max(1, int64(d.Round(unit)/unit)), name)
}

// Clock is a moment in the zone of now, with its day unless that is today.
func Clock(t, now time.Time) string {
	if t = t.In(now.Location()); t.Format(time.DateOnly) == now.Format(time.DateOnly) {
		return t.Format("15:04")
	}
	return t.Format("15:04 on 2 Jan")
}

// precisely is Clock with seconds, for a moment that is near.
func precisely(t, now time.Time) string {
	if t.Sub(now).Abs() < time.Hour {
		return t.In(now.Location()).Format(time.TimeOnly)
	}
	return Clock(t, now)
}
