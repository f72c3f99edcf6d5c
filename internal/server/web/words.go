package web

import (
	"crypto/sha256"
	"fmt"
	"html/template"
	"regexp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/server/health"
)

// parse reads the templates that fit a pattern, and the frame.
func parse(now func() time.Time, pattern string) *template.Template {
	return template.Must(template.New("").Funcs(template.FuncMap{
		"number": health.Number, "count": health.Count, "span": health.Span, "bytes": display.BytesText, "shell": display.ShellWord,
		"capital": capital, "marked": marked, "sentence": sentence, "clip": clip, "static": staticURL,
		"clock":  func(t time.Time) string { return health.Clock(t, now()) },
		"hhmm":   func(t time.Time) string { return t.In(now().Location()).Format("15:04") },
		"since":  func(t time.Time) string { return brief(now().Sub(t)) },
		"until":  func(t time.Time) string { return brief(t.Sub(now())) },
		"period": func(from, to time.Time) string { return period(from, to, now()) },
	}).ParseFS(files, "templates/frame.html", "templates/"+pattern+".html"))
}

// tone is the class that gives a condition its colour and its shape.
func tone(c control.Condition) string {
	switch c {
	case control.Stopped, control.Stuck:
		return "bad"
	case control.Failing, control.Behind:
		return "warn"
	case control.Busy, control.Works:
		return "good"
	default:
		return string(c)
	}
}

// brief is a time for a column: 40 s, 14 min, 5 h 30 min, 3 days.
func brief(d time.Duration) string {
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
	return health.Span(d)
}

// day is "today", "tomorrow", "yesterday" or a date.
func day(t, now time.Time) string {
	t = t.In(now.Location())
	for i, name := range []string{"yesterday", "today", "tomorrow"} {
		if t.Format(time.DateOnly) == now.AddDate(0, 0, i-1).Format(time.DateOnly) {
			return name
		}
	}
	if t.Year() != now.Year() {
		return t.Format("Mon 2 Jan 2006")
	}
	return t.Format("Mon 2 Jan")
}

// period is "13:50 to 14:17", with the days unless it was all today.
func period(from, to, now time.Time) string {
	first, last := from.In(now.Location()).Format("15:04"), to.In(now.Location()).Format("15:04")
	if day(from, now) != day(to, now) {
		return day(from, now) + ", " + first + " to " + day(to, now) + ", " + last
	}
	return strings.TrimPrefix(day(from, now)+", "+between(first, last), "today, ")
}

// between is "12 to 14 minutes" of "12 minutes" and "14 minutes".
func between(least, most string) string {
	if least == most {
		return most
	}
	if n, unit, ok := strings.Cut(least, " "); ok && strings.Contains(most, " "+unit) {
		least = n
	}
	return least + " to " + most
}

func capital(text string) string {
	if text == "" {
		return ""
	}
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:]
}

// marked escapes a text, and sets what it has between backquotes as code.
func marked(text string) template.HTML {
	return template.HTML(backquoted.ReplaceAllString(template.HTMLEscapeString(clip(2000, text)), "<code>$1</code>")) //nolint:gosec // it is escaped first
}

var backquoted = regexp.MustCompile("`([^`]+)`")

// sentence makes one of an error.
func sentence(text string) string { return capital(strings.TrimSuffix(text, ".")) + "." }

// clip is at most so many bytes of a text, and an ellipsis if it has more.
func clip(most int, text string) string {
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + "…"
}

// key names something in an id or a form, whatever characters it has.
func key(parts ...string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return fmt.Sprintf("k%x", sum[:10])
}

// verb is the form that goes with a count.
func verb(n int64, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}
