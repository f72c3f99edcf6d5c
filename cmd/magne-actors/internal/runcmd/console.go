package runcmd

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lmittmann/tint"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// console is the log handler for a terminal. It adds a line for each finished task while there are
// few, and a periodic count when there are many. It prints tracebacks on separate lines.
type console struct {
	slog.Handler
	out   io.Writer // receives tracebacks; if nil, they stay attributes of the record
	tasks *doneTasks

	builtIn bool // it logs for the pool that answers requests about jobs, whose tasks are not the user's
}

// newRemoteConsole returns the console of a replica, which writes JSON for its parent to display.
func newRemoteConsole(out io.Writer) *console {
	return &console{tasks: &doneTasks{}, Handler: newLogger(out, true, slog.LevelDebug).Handler()}
}

// doneTasks counts the finished tasks that were logged individually since the last summary.
type doneTasks struct {
	mu    sync.Mutex
	lines int
}

const (
	summaryEvery = 5 * time.Second
	fewTasks     = 20 // the most that are logged individually between two summaries
)

func newConsole(out io.Writer) *console {
	return &console{out: out, tasks: &doneTasks{}, Handler: tint.NewTextHandler(out, &tint.Options{
		Level: slog.LevelDebug, TimeFormat: time.TimeOnly, NoColor: os.Getenv("NO_COLOR") != "",
	})}
}

// Enabled implements slog.Handler. It is called at level debug for every finished task.
func (c *console) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || level == slog.LevelDebug && c.tasks.few()
}

func (d *doneTasks) few() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lines < fewTasks
}

// Handle implements slog.Handler.
func (c *console) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelInfo {
		if r.Message != actors.TaskDone || c.builtIn {
			return nil
		}
		c.tasks.mu.Lock()
		c.tasks.lines++
		c.tasks.mu.Unlock()
		r.Level = slog.LevelInfo
	}
	if c.out == nil {
		return c.Handler.Handle(ctx, r)
	}
	short := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	long := ""
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == "traceback" || a.Key == "stack" {
			long += strings.TrimRight(a.Value.String(), "\n") + "\n"
		} else {
			short.AddAttrs(a)
		}
		return true
	})
	err := c.Handler.Handle(ctx, short)
	for line := range strings.Lines(long) {
		_, _ = fmt.Fprintf(c.out, "    %s\n", display.Harmless(strings.TrimRight(line, "\r\n")))
	}
	return err
}

// WithAttrs implements slog.Handler.
func (c *console) WithAttrs(attrs []slog.Attr) slog.Handler {
	with := *c
	with.Handler = c.Handler.WithAttrs(attrs)
	with.builtIn = c.builtIn || slices.ContainsFunc(attrs, slog.String("pool", jobstore.Queue).Equal)
	return &with
}

// WithGroup implements slog.Handler.
func (c *console) WithGroup(name string) slog.Handler {
	with := *c
	with.Handler = c.Handler.WithGroup(name)
	return &with
}

// summarize periodically logs how many tasks finished without a line of their own, until ctx ends.
func (c *console) summarize(ctx context.Context, stats func() []actors.PoolStats) {
	tick := time.NewTicker(summaryEvery)
	defer tick.Stop()
	var before int64
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		var done, running int64
		for _, s := range stats() {
			if s.Pool == jobstore.Queue {
				continue
			}
			done += s.Acked
			running += s.Running
		}
		c.tasks.mu.Lock()
		lines := int64(c.tasks.lines)
		c.tasks.lines = 0
		c.tasks.mu.Unlock()
		if n := done - before; n > lines {
			slog.New(c.Handler).Info("jobs done", "in", summaryEvery, "jobs", n, "running", running)
		}
		before = done
	}
}
