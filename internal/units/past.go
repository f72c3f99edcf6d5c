package units

import "time"

// ParsePast parses a point in time: an RFC 3339 time with or without seconds, a date in UTC, or a
// duration before now.
func ParsePast(text string, now time.Time) (time.Time, bool) {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", time.DateOnly} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, true
		}
	}
	if ago, ok := ParseDuration(text); ok && ago >= 0 {
		return now.Add(-ago), true
	}
	return time.Time{}, false
}

// ParseSince is like ParsePast, and also accepts the times that the views print: "18:10", "18:10:05" and
// "18:10 on 2 Jan", with or without a year. They mean the latest such time up to now, in the time zone of now.
func ParseSince(text string, now time.Time) (time.Time, bool) {
	for _, layout := range []string{"15:04", time.TimeOnly} {
		if t, err := time.Parse(layout, text); err == nil {
			t = time.Date(now.Year(), now.Month(), now.Day(), t.Hour(), t.Minute(), t.Second(), 0, now.Location())
			if t.After(now) {
				t = t.AddDate(0, 0, -1)
			}
			return t, true
		}
	}
	if t, err := time.Parse("15:04 on 2 Jan", text); err == nil {
		t = time.Date(now.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), 0, 0, now.Location())
		if t.After(now) {
			t = t.AddDate(-1, 0, 0)
		}
		return t, true
	}
	if t, err := time.ParseInLocation("15:04 on 2 Jan 2006", text, now.Location()); err == nil {
		return t, true
	}
	return ParsePast(text, now)
}
