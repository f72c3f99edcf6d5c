package multiproc

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/internal/program/control"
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
	if rest, line, raw := takeRawLine(record); raw {
		record = rest
		ctx = osproc.WithRawLine(ctx, line)
	} else if !m.g.log.Enabled(ctx, record.Level) {
		return
	}
	record.AddAttrs(slog.Int("copy", m.number))
	_ = m.g.log.Handler().Handle(ctx, record) // slog.Logger ignores this error too
}

// The attributes in which a replica passes on a line that its parent must write unchanged.
const (
	rawStdout = "raw_stdout"
	rawStderr = "raw_stderr"
)

// WithRawLine returns the record with which a replica asks its parent to write line unchanged. r is the
// record that was made from the line.
func WithRawLine(r slog.Record, line osproc.Line) slog.Record {
	key := rawStderr
	if line.Stream == osproc.Stdout {
		key = rawStdout
	}
	r = r.Clone()
	r.Level = max(r.Level, slog.LevelInfo) // the handler for a terminal drops the lower levels
	r.AddAttrs(slog.String(key, line.Text))
	return r
}

// takeRawLine reverses [WithRawLine].
func takeRawLine(r slog.Record) (rest slog.Record, line osproc.Line, found bool) {
	rest = slog.NewRecord(r.Time, r.Level, r.Message, 0)
	r.Attrs(func(a slog.Attr) bool {
		switch a.Key {
		case rawStdout:
			line = osproc.Line{Stream: osproc.Stdout, Text: a.Value.String()}
			found = true
		case rawStderr:
			line = osproc.Line{Stream: osproc.Stderr, Text: a.Value.String()}
			found = true
		default:
			rest.AddAttrs(a)
		}
		return true
	})
	return rest, line, found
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
