package runcmd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"

	"github.com/coreos/go-systemd/v22/journal"
)

// This file gives log lines their priority in systemd's journal. The journal takes it from a prefix such
// as <3>, which it removes, so the stored line is the same as in any other log.

// stderrIsJournal reports whether stderr goes straight to the journal. JOURNAL_STREAM alone does not
// show that, because a program whose output is redirected inherits the variable too.
func stderrIsJournal() bool {
	is, _ := journal.StderrIsJournalStream() // a malformed variable names no journal
	return is
}

// priorityWriter puts the prefix of a priority before each line. It expects whole lines.
type priorityWriter struct {
	out      io.Writer
	priority journal.Priority
}

// Write implements io.Writer. It writes to out once, so that concurrent lines do not mix.
func (w priorityWriter) Write(text []byte) (int, error) {
	var prefixed []byte
	for line := range bytes.Lines(text) {
		prefixed = fmt.Appendf(prefixed, "<%d>%s", w.priority, line)
	}
	if _, err := w.out.Write(prefixed); err != nil {
		return 0, err
	}
	return len(text), nil
}

func priorityOf(level slog.Level) journal.Priority {
	switch {
	case level >= slog.LevelError:
		return journal.PriErr
	case level >= slog.LevelWarn:
		return journal.PriWarning
	case level >= slog.LevelInfo:
		return journal.PriInfo
	}
	return journal.PriDebug
}

// journalHandler passes each record to the handler for its priority.
type journalHandler map[journal.Priority]slog.Handler

// newJournalLogger returns a logger that writes to out in the format of logger, with priorities.
func newJournalLogger(out io.Writer, logger func(io.Writer) *slog.Logger) *slog.Logger {
	h := journalHandler{}
	for _, priority := range []journal.Priority{journal.PriErr, journal.PriWarning, journal.PriInfo, journal.PriDebug} {
		h[priority] = logger(priorityWriter{out, priority}).Handler()
	}
	return slog.New(h)
}

// Enabled implements slog.Handler.
func (h journalHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return h[priorityOf(level)].Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (h journalHandler) Handle(ctx context.Context, r slog.Record) error {
	return h[priorityOf(r.Level)].Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h journalHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return h.with(func(each slog.Handler) slog.Handler { return each.WithAttrs(attrs) })
}

// WithGroup implements slog.Handler.
func (h journalHandler) WithGroup(name string) slog.Handler {
	return h.with(func(each slog.Handler) slog.Handler { return each.WithGroup(name) })
}

func (h journalHandler) with(change func(slog.Handler) slog.Handler) journalHandler {
	changed := journalHandler{}
	for priority, each := range h {
		changed[priority] = change(each)
	}
	return changed
}
