package process

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/osproc"
)

// rawRecorder keeps the raw line of each record, or else its message.
type rawRecorder struct {
	slog.Handler
	got *[]string
}

func (r rawRecorder) Handle(ctx context.Context, record slog.Record) error {
	text := "record: " + record.Message
	if line, raw := osproc.RawLine(ctx); raw {
		text = line.Text
	}
	*r.got = append(*r.got, text)
	return nil
}

func TestRawLinesHaveNoSecrets(t *testing.T) {
	var got []string
	l := newLineLog(slog.New(rawRecorder{slog.Default().Handler(), &got}), newRedactor([]string{"hunter2"}), ParseRaw)
	for _, text := range []string{`{"event": "a", "level": "debug"}`, "text with hunter2", `{"event": "hunter\u0032"}`} {
		l.write(osproc.Line{Text: text}, 1)
	}
	if want := []string{`{"event": "a", "level": "debug"}`, "text with [redacted]", "record: [redacted]"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNumbersInLogFieldsKeepTheirDigits(t *testing.T) {
	l := newLineLog(slog.Default(), newRedactor(nil), Log{}.Parse)
	_, _, attrs := l.read(`{"msg": "paid", "order": 1234567890123456789}`)
	if got, want := attrs[0].String(), "fields=[order=1234567890123456789]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTruncatedRecordKeepsItsLevel(t *testing.T) {
	for text, want := range map[string]string{
		`{"time":1,"level":"error","msg":"a lo`: "level=ERROR",
		`{"a":{"level":"error"},"msg":"a lo`:    "level=INFO",
		`"level" "error" and more te`:           "level=INFO",
	} {
		var out strings.Builder
		l := newLineLog(slog.New(slog.NewTextHandler(&out, nil)), newRedactor(nil), Log{}.Parse)
		l.write(osproc.Line{Text: text, Cut: 9}, 1)
		if !strings.HasPrefix(out.String(), want) {
			t.Errorf("got %s, want %s", &out, want)
		}
	}
}
