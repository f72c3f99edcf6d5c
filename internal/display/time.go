package display

import "time"

// When formats a time as RFC 3339 in UTC. It returns "-" for nil.
func When(t *time.Time) string {
	if t == nil {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}

// halfYear is the distance above which a date without its year could be mistaken for a nearer one.
const halfYear = 182 * 24 * time.Hour

// Clock formats t in the time zone of now. It adds the date unless that is today, and the year if t is far away.
func Clock(t, now time.Time) string {
	if t = t.In(now.Location()); t.Format(time.DateOnly) == now.Format(time.DateOnly) {
		return t.Format("15:04")
	}
	if t.Sub(now).Abs() > halfYear {
		return t.Format("15:04 on 2 Jan 2006")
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
