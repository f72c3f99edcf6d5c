package httptask_test

import (
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/httptask"
)

// result implements task.Returner.
type result struct {
	text string
	err  error
}

func (r *result) Return(text []byte, err error) { *r = result{string(text), err} }

func (r *result) in(ctx context.Context) context.Context {
	return context.WithValue(ctx, task.ResultKey{}, r)
}

func gzipped(text string) string {
	var b strings.Builder
	w := gzip.NewWriter(&b)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return b.String()
}

func TestOnlyJSONWithinTheLimitIsAResult(t *testing.T) {
	largest := strings.Repeat("1", 64<<10) // every prefix of a number is valid JSON too
	for name, tt := range map[string]struct{ encoding, body, want string }{
		"JSON":            {"", "{\"total\":42}\n", `{"total":42}`},
		"largest":         {"", largest, largest},
		"too large":       {"", largest + "1", ""},
		"empty":           {"", "", ""},
		"text":            {"", "OK", ""},
		"invalid":         {"", `{"total":`, ""},
		"not UTF-8":       {"", "\"\xff\"", ""},
		"gzip":            {"gzip", gzipped("[1]"), "[1]"},
		"gzip, too large": {"gzip", gzipped(largest + "11"), ""},
		"gzip, damaged":   {"gzip", strings.TrimSuffix(gzipped("1"), "\x00"), ""},
		"not gzip":        {"gzip", "OK", ""},
		"brotli":          {"br", "\x0b\x01\x80[1]\x03", ""},
	} {
		url := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Encoding", tt.encoding)
			_, _ = io.WriteString(w, tt.body)
		})
		var got result
		err := mustNew(t, httptask.Options{URL: url}).Handle(got.in(t.Context()), &task.Message{Name: "a"})
		if err != nil || got != (result{text: tt.want}) {
			t.Errorf("%s: got %.40q with the errors %v and %v, want %.40q", name, got.text, got.err, err, tt.want)
		}
	}
}

func TestIncompleteResponseFailsTheAttempt(t *testing.T) {
	for _, size := range []int{1, 100_000} {
		url := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, strings.Repeat("1", size))
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		})
		var got result
		for _, ctx := range []context.Context{t.Context(), got.in(t.Context())} {
			err := mustNew(t, httptask.Options{URL: url}).Handle(ctx, &task.Message{Name: "a"})
			if task.OutcomeOf(err).Kind != task.KindFailed || got.text != "" {
				t.Errorf("%d bytes: got %v and the result %.40q, want only a failure", size, err, got.text)
			}
		}
	}
}

func TestContextEndsDuringTheBody(t *testing.T) {
	why := errors.New("shutting down")
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.CopyN(w, zeros{}, 32<<20) // more than the sockets buffer, so the client is reading the body
		cancel(why)
		hangUp(r)
	})
	if err := mustNew(t, httptask.Options{URL: url}).Handle(ctx, &task.Message{Name: "a"}); !errors.Is(err, why) {
		t.Errorf("got %v, want the cause of the context", err)
	}
}

func TestTimeoutCoversTheBody(t *testing.T) {
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		hangUp(r)
	})
	err := mustNew(t, httptask.Options{URL: url, Timeout: 100 * time.Millisecond}).Handle(t.Context(), &task.Message{Name: "a"})
	if task.OutcomeOf(err).Kind != task.KindFailed || !strings.HasSuffix(err.Error(), "within 100ms") {
		t.Errorf("got %v, want a failure that names the timeout", err)
	}
}
