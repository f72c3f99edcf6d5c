package process

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
)

// frameLog writes the log frames of one process to the logger, with the same rate limit as its output
// lines. Only the goroutine that reads the frames uses it.
type frameLog struct {
	c        *child
	rate     float64 // frames per second; 0 means no limit
	burst    float64
	tokens   float64
	last     time.Time // when tokens was last updated
	dropped  int
	reported time.Time // when dropped frames were last reported
}

func (c *child) newFrameLog() *frameLog {
	l := c.opts.Log.limits(nil)
	burst := float64(cmp.Or(l.Burst, 1000))
	return &frameLog{c: c, rate: l.Rate, burst: burst, tokens: burst, last: time.Now()}
}

func (l *frameLog) write(f *mwp.Frame) {
	now := time.Now()
	ctx := context.Background()
	if !l.allow(now) {
		l.dropped++
		l.c.unlogged.Add(1)
		return
	}
	if now.Sub(l.reported) >= dropReportInterval {
		l.reported = now
		l.reportDropped()
	}
	level := levelOf(f.Level)
	if !l.c.log.Enabled(ctx, level) {
		return
	}
	r := slog.NewRecord(now, level, f.Message, 0)
	r.AddAttrs(l.pid())
	if t := l.c.tasks.find(f.ID); t != nil {
		r.AddAttrs(slog.String("task", t.name))
		t.addTo(&r)
	}
	r.AddAttrs(l.fields(f.Fields)...)
	_ = l.c.log.Handler().Handle(ctx, r) // slog.Logger ignores this error too
}

func (l *frameLog) pid() slog.Attr { return slog.Int64("pid", l.c.lines.pid.Load()) }

// reportDropped logs how many frames the rate limit has dropped since the last report, if any.
func (l *frameLog) reportDropped() {
	if l.dropped > 0 {
		l.c.log.LogAttrs(context.Background(), slog.LevelWarn, "dropped log frames of a worker process, because they exceeded logs.rate", l.pid(), slog.Int("frames", l.dropped))
		l.dropped = 0
	}
}

// allow reports whether the rate limit, a token bucket, lets one more frame pass.
func (l *frameLog) allow(now time.Time) bool {
	if l.rate <= 0 {
		return true
	}
	l.tokens = min(l.burst, l.tokens+l.rate*now.Sub(l.last).Seconds())
	l.last = now
	if l.tokens < 1 {
		return false
	}
	l.tokens--
	return true
}

// fields returns the frame's log attributes inside a "fields" group, so that the worker cannot
// override attributes such as pool or pid.
func (l *frameLog) fields(raw json.RawMessage) []slog.Attr {
	var fields map[string]any
	if len(raw) == 0 || !decodeFields(l.c.redact.text(string(raw)), &fields) || len(fields) == 0 {
		return nil
	}
	l.c.redact.fields(fields)
	group := make([]slog.Attr, 0, len(fields))
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		group = append(group, slog.Any(name, fields[name]))
	}
	return []slog.Attr{slog.GroupAttrs("fields", group...)}
}
