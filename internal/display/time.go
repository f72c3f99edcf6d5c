package display

import "time"

// When formats a time as RFC 3339 in UTC. It returns "-" for nil.
func When(t *time.Time) string {
	if t == nil {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}

// Clock formats t in the time zone of now, and adds the date unless it is today.
func Clock(t, now time.Time) string {
	if t = t.In(now.Location()); t.Format(time.DateOnly) == now.Format(time.DateOnly) {
		return t.Format("15:04")
	}
	return t.Format("15:04 on 2 Jan")
}

// PreciseClock is like Clock, but includes seconds if t is within an hour of now.
func PreciseClock(t, now time.Time) string {
	if t.Sub(now).Abs() < time.Hour {
		return t.In(now.Location()).Format(time.TimeOnly)
	}
	return Clock(t, now)
}
