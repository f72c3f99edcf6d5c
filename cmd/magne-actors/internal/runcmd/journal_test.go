package runcmd

import (
	"io"
	"log/slog"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestLinesForTheJournalDifferOnlyInTheirPriority(t *testing.T) {
	var out strings.Builder
	log := newJournalLogger(&out, func(w io.Writer) *slog.Logger { return newLogger(w, true, slog.LevelDebug) })
	log = log.With("pool", "mail").WithGroup("job")
	for _, level := range []slog.Level{slog.LevelDebug - 1, slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError + 4} {
		log.Log(t.Context(), level, "one\ntwo", "id", 1)
	}
	want := `<7>{"level":"DEBUG","msg":"one\ntwo","pool":"mail","job":{"id":1}}
<6>{"level":"INFO","msg":"one\ntwo","pool":"mail","job":{"id":1}}
<4>{"level":"WARN","msg":"one\ntwo","pool":"mail","job":{"id":1}}
<3>{"level":"ERROR+4","msg":"one\ntwo","pool":"mail","job":{"id":1}}
`
	got := regexp.MustCompile(`"time":"[^"]*",`).ReplaceAllString(out.String(), "")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestAnInheritedJournalStreamIsNotTheJournal(t *testing.T) {
	for _, value := range []string{"", "8:12345", "malformed"} {
		t.Setenv("JOURNAL_STREAM", value)
		if stderrIsJournal() {
			t.Errorf("JOURNAL_STREAM=%q: got true, want false", value)
		}
	}
}
