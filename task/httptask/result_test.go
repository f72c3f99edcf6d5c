package httptask_test

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/taskcontext"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/httptask"
)

// result implements taskcontext.Returner.
type result struct {
	text string
	err  error
}

func (r *result) Return(text []byte, err error) { *r = result{string(text), err} }

func (r *result) in(ctx context.Context) context.Context {
	return context.WithValue(ctx, taskcontext.ResultKey{}, r)
}

func gzipped(text string) string {
	var b strings.Builder
	w := gzip.NewWriter(&b)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return b.String()
}

// chainResult is the taskcontext.Returner of a pool, for a job whose result the next step takes.
type chainResult struct{ result }

func (*chainResult) ResultLimit() int   { return 1 << 20 }
func (*chainResult) PassesResult() bool { return true }

func TestAResponseIsTheResultOrItsReaderGetsAnError(t *testing.T) {
	largest := strings.Repeat("1", 1<<20) // every prefix of a number is valid JSON too
	for name, tt := range map[string]struct{ encoding, contentType, body, want, err, errInChain string }{
		"JSON":             {body: "{\"total\":42}\n", want: `{"total":42}`},
		"byte order mark":  {body: "\ufeff[1]", want: "[1]"},
		"largest":          {body: largest, want: largest},
		"too large":        {body: largest + "1", err: "max_body"},
		"empty":            {contentType: "application/json"},
		"only a newline":   {body: "\n"},
		"text":             {body: "OK", errInChain: "not JSON"},
		"notice before it": {contentType: "text/html", body: "<b>Notice</b>: {\"total\":42}\n", err: "not JSON"},
		"invalid":          {contentType: "application/json", body: `{"total":`, err: "not JSON"},
		"not UTF-8":        {body: "[\"\xff\"]", err: "not JSON"},
		"gzip":             {encoding: "gzip", body: gzipped("[1]"), want: "[1]"},
		"gzip, too large":  {encoding: "gzip", body: gzipped(largest + "11"), err: "max_body"},
		"gzip, damaged":    {encoding: "gzip", body: strings.TrimSuffix(gzipped("1"), "\x00"), err: "gzip"},
		"brotli":           {encoding: "br", contentType: "application/json", body: "\x0b\x01\x80[1]\x03", err: "not JSON"},
	} {
		url := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Encoding", tt.encoding)
			w.Header().Set("Content-Type", tt.contentType)
			_, _ = io.WriteString(w, tt.body)
		})
		check := func(to taskcontext.Returner, got *result, wantErr string) {
			ctx := context.WithValue(t.Context(), taskcontext.ResultKey{}, to)
			err := mustNew(t, httptask.Options{URL: url}).Handle(ctx, &task.Message{Name: "a"})
			if err != nil || got.text != tt.want || (got.err == nil) != (wantErr == "") || !strings.Contains(fmt.Sprint(got.err), wantErr) {
				t.Errorf("%s, %T: got %.40q with the errors %v and %v, want %.40q and %q", name, to, got.text, got.err, err, tt.want, wantErr)
			}
		}
		var alone result
		check(&alone, &alone, tt.err)
		var chain chainResult
		check(&chain, &chain.result, tt.err+tt.errInChain)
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
