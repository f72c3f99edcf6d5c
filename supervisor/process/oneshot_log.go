package process

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/osproc"
)

// lineLog writes the output of one process to a logger. Its add method is an osproc.Log.Func, which
// osproc calls for one line at a time. Create it with newLineLog, and call started once the process
// has started.
type lineLog struct {
	log    *slog.Logger // has the attribute pool, and either slot or task
	redact *redactor
	parse  Parse
	task   func(mark string) taskRef // returns the task that printed a line; may be nil

	pid    atomic.Int64
	known  chan struct{} // closed when pid is set
	waited bool          // add has already waited for known; accessed only by add

	missed   atomic.Int64 // dropped lines that have not been reported yet
	reported time.Time    // when dropped lines were last reported; accessed only by add
}

// dropReportInterval is the shortest time between two warnings about dropped lines. Without it, a
// process that exceeds the rate limit would cause a warning for every line that passes.
const dropReportInterval = time.Second

func newLineLog(log *slog.Logger, redact *redactor, parse Parse) *lineLog {
	return &lineLog{log: log, redact: redact, parse: parse, known: make(chan struct{})}
}

// started sets the PID of the process. Call it once.
func (l *lineLog) started(pid int) {
	l.pid.Store(int64(pid))
	close(l.known)
}

// limits converts the log options to those of osproc, where a Rate of zero means no limit.
func (l Log) limits(f func(osproc.Line)) osproc.Log {
	return osproc.Log{
		Func: f, MaxLine: l.MaxLine, Rate: max(0, cmp.Or(l.Rate, 500)), Burst: l.Burst, Tail: l.Tail,
	}
}

// add logs a line. A process can print before Start has returned its PID, so the first line waits for
// the PID. It waits at most a second, because a Start that fails never provides one.
func (l *lineLog) add(line osproc.Line) {
	if !l.waited {
		timer := time.NewTimer(time.Second)
		select {
		case <-l.known:
		case <-timer.C:
		}
		timer.Stop()
		l.waited = true
	}
	l.write(line, l.pid.Load())
}

func (l *lineLog) write(line osproc.Line, pid int64) {
	ctx := context.Background()
	line.Text = l.redact.line(line)
	level, message, attrs := l.read(line.Text)
	if line.Cut > 0 && l.parse != ParseText {
		level = takeLevel(leadingFields(line.Text))
	}
	if l.missed.Add(int64(line.Dropped)) > 0 && line.Time.Sub(l.reported) >= dropReportInterval {
		l.reported = line.Time
		l.reportDropped(0, pid)
	}
	if l.parse == ParseRaw && !l.redact.escapedIn(line.Text) {
		ctx = osproc.WithRawLine(ctx, line)
	} else if !l.log.Enabled(ctx, level) {
		return
	}
	r := slog.NewRecord(line.Time, level, message, 0)
	r.AddAttrs(slog.Int64("pid", pid), slog.String("stream", line.Stream.String()))
	if l.task != nil {
		l.task(line.Mark).addTo(&r)
	}
	if line.Cut > 0 {
		r.AddAttrs(slog.Int("cut_bytes", line.Cut))
	}
	r.AddAttrs(attrs...)
	_ = l.log.Handler().Handle(ctx, r) // slog.Logger ignores this error too
}

// reportDropped logs how many lines the rate limit has dropped since the last report, if any. When
// the process exits, lines is the number that were dropped after its last logged line.
func (l *lineLog) reportDropped(lines int, pid int64) {
	if n := l.missed.Swap(0) + int64(lines); n > 0 {
		l.log.Warn("dropped output lines of a worker process, because they exceeded logs.rate", "pid", pid, "lines", n)
	}
}

// read parses a line into a level, a message and attributes if it is a JSON log record. Any other
// line becomes the message, at level info.
func (l *lineLog) read(text string) (slog.Level, string, []slog.Attr) {
	var fields map[string]any
	if l.parse == ParseText || !strings.HasPrefix(text, "{") || !decodeFields(text, &fields) {
		return slog.LevelInfo, text, nil
	}
	l.redact.fields(fields)
	message, ok := take(fields, "msg", "message", "event").(string)
	if !ok {
		return slog.LevelInfo, text, nil // a JSON object, but not a log record
	}
	level := takeLevel(fields)
	take(fields, "time", "ts", "timestamp") // the time at which the line was read is used instead
	if len(fields) == 0 {
		return level, message, nil
	}
	group := make([]slog.Attr, 0, len(fields))
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		group = append(group, slog.Any(name, fields[name]))
	}
	return level, message, []slog.Attr{slog.GroupAttrs("fields", group...)} // grouped, so that the worker cannot override attributes such as pool or pid
}

// decodeFields decodes a JSON object and reports whether it is valid. Numbers keep all their digits,
// because a float64 would change a 64-bit id.
func decodeFields(text string, fields *map[string]any) bool {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	return d.Decode(fields) == nil && strings.TrimSpace(text[d.InputOffset():]) == ""
}

// leadingFields returns the complete fields of a JSON object that has been truncated.
func leadingFields(text string) map[string]any {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if first, _ := d.Token(); first != json.Delim('{') {
		return nil
	}
	fields := map[string]any{}
	for {
		token, _ := d.Token() // nil after an error
		name, ok := token.(string)
		var value any
		if !ok || d.Decode(&value) != nil {
			return fields
		}
		fields[name] = value
	}
}

func takeLevel(fields map[string]any) slog.Level {
	return levelOf(take(fields, "level", "levelname", "severity", "lvl"))
}

// take removes the first of the keys that is present in fields, and returns its value.
func take(fields map[string]any, keys ...string) any {
	for _, k := range keys {
		if v, ok := fields[k]; ok {
			delete(fields, k)
			return v
		}
	}
	return nil
}

// levelOf converts a log level from a worker: either a name, or a number as used by pino and bunyan.
func levelOf(v any) slog.Level {
	switch v := v.(type) {
	case string:
		switch strings.ToLower(v) {
		case "trace", "debug":
			return slog.LevelDebug
		case "warn", "warning":
			return slog.LevelWarn
		case "error", "err", "fatal", "critical", "panic", "alert", "emergency":
			return slog.LevelError
		}
	case json.Number:
		n, _ := v.Float64() // a number out of range becomes infinite
		return slog.Level(int(min(max(n, 20), 50))/10*4 - 12)
	}
	return slog.LevelInfo
}
