package multiproc

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/osproc"
)

// forwardLine writes one line of the replica's output to this process's log.
func (m *replica) forwardLine(l osproc.Line) {
	ctx := context.Background()
	record, ok := ParseLine(l.Text)
	if !ok {
		record = slog.NewRecord(l.Time, slog.LevelInfo, l.Text, 0)
		if l.Stream == osproc.Stderr { // probably a panic or a fatal error
			record.Level = slog.LevelWarn
		}
	}
	if !m.g.log.Enabled(ctx, record.Level) {
		return
	}
	record.AddAttrs(slog.Int("copy", m.number))
	_ = m.g.log.Handler().Handle(ctx, record) // slog.Logger ignores this error too
}

// ParseLine parses a line written by slog.JSONHandler. It keeps the order of the attributes, and
// turns JSON objects back into groups.
func ParseLine(text string) (record slog.Record, ok bool) {
	var attrs control.Attrs
	if !strings.HasPrefix(text, "{") || json.Unmarshal([]byte(text), &attrs) != nil {
		return record, false
	}
	var level slog.Level
	var when time.Time
	var message *string
	var rest []slog.Attr
	for _, a := range attrs {
		s, isText := a.Value.(string)
		switch {
		case a.Key == slog.MessageKey && isText && message == nil:
			message = &s
		case a.Key == slog.LevelKey && isText && level.UnmarshalText([]byte(s)) == nil:
		case a.Key == slog.TimeKey && isText && when.UnmarshalText([]byte(s)) == nil:
		default:
			rest = append(rest, attr(a.Key, a.Value))
		}
	}
	if message == nil {
		return record, false
	}
	record = slog.NewRecord(when, level, *message, 0)
	record.AddAttrs(rest...)
	return record, true
}

// attr converts a decoded JSON value to a log attribute.
func attr(key string, value any) slog.Attr {
	switch v := value.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return slog.Int64(key, n)
		}
		f, err := v.Float64()
		if err != nil {
			return slog.String(key, v.String())
		}
		return slog.Float64(key, f)
	case map[string]any:
		group := make([]slog.Attr, 0, len(v))
		for _, name := range slices.Sorted(maps.Keys(v)) {
			group = append(group, attr(name, v[name]))
		}
		return slog.GroupAttrs(key, group...)
	}
	return slog.Any(key, value)
}

// errorPrefix starts the error message that the program prints before it exits.
const errorPrefix = "magne-actors: "

// exitReason finds the reason for a replica's exit, and its advice on what to do, in the last lines
// of its output.
func exitReason(tail []osproc.Line) (message, hint string) {
	for i, l := range slices.Backward(tail) {
		if text, ok := strings.CutPrefix(l.Text, errorPrefix); ok {
			if i+1 < len(tail) {
				hint = strings.TrimSpace(tail[i+1].Text)
			}
			return text, hint
		}
	}
	for _, l := range slices.Backward(tail) {
		record, ok := ParseLine(l.Text)
		switch {
		case !ok && strings.HasPrefix(l.Text, "panic: "), !ok && strings.HasPrefix(l.Text, "fatal error: "):
			return l.Text, ""
		case ok && record.Level >= slog.LevelError:
			return withError(record), ""
		}
	}
	return "", ""
}

// withError returns the record's message followed by its "err" attribute.
func withError(record slog.Record) string {
	text := record.Message
	record.Attrs(func(a slog.Attr) bool {
		if a.Key == "err" {
			text += ": " + a.Value.String()
		}
		return true
	})
	return text
}
