package instance

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Request is the JSON body that an HTTP task sends to its endpoint.
type Request struct {
	Task    string            `json:"task"`
	ID      string            `json:"id"`
	Args    []json.RawMessage `json:"args"`
	Kwargs  json.RawMessage   `json:"kwargs"`
	Headers map[string]string `json:"headers"`
	Attempt int               `json:"attempt"`
	Queue   string            `json:"queue"`
}

// Key returns the job's first argument, which tests use to identify the job.
func (r *Request) Key() string {
	if len(r.Args) == 0 {
		return ""
	}
	return string(r.Args[0])
}

// Endpoint is an HTTP server that records the requests of HTTP tasks. Between Hold and Release,
// requests block.
type Endpoint struct {
	URL    string
	Answer func(w http.ResponseWriter, r *Request) // writes the response; nil responds with 200

	mu       sync.Mutex
	gate     chan struct{} // non-nil while requests are held; closed by Release
	begun    map[string]int
	done     map[string]int // requests per key that were answered before the client gave up
	requests []Request
}

// NewEndpoint starts an endpoint that is closed when the test ends.
func NewEndpoint(t testing.TB) *Endpoint {
	t.Helper()
	e := &Endpoint{begun: map[string]int{}, done: map[string]int{}}
	srv := httptest.NewServer(e)
	e.URL = srv.URL
	t.Cleanup(func() {
		e.Release()
		srv.Close()
	})
	return e
}

// ServeHTTP records a request and responds to it. It blocks while the endpoint is held.
func (e *Endpoint) ServeHTTP(w http.ResponseWriter, hr *http.Request) {
	var r Request
	if err := json.NewDecoder(hr.Body).Decode(&r); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	e.mu.Lock()
	e.begun[r.Key()]++
	e.requests = append(e.requests, r)
	gate := e.gate
	e.mu.Unlock()
	if gate != nil {
		select {
		case <-gate:
		case <-hr.Context().Done(): // the task was cancelled or the instance was killed
			return
		}
	}
	e.mu.Lock()
	e.done[r.Key()]++
	e.mu.Unlock()
	if e.Answer != nil {
		e.Answer(w, &r)
	}
}

// Hold makes new requests block until Release is called.
func (e *Endpoint) Hold() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.gate == nil {
		e.gate = make(chan struct{})
	}
}

// Release unblocks the requests that are being held.
func (e *Endpoint) Release() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.gate != nil {
		close(e.gate)
		e.gate = nil
	}
}

// DoneRuns returns the number of answered requests for each key.
func (e *Endpoint) DoneRuns() map[string]int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return maps.Clone(e.done)
}

// BegunRuns returns the number of received requests for each key.
func (e *Endpoint) BegunRuns() map[string]int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return maps.Clone(e.begun)
}

// Seen returns the requests whose first argument is key, oldest first.
func (e *Endpoint) Seen(key string) []Request {
	e.mu.Lock()
	defer e.mu.Unlock()
	var found []Request
	for _, r := range e.requests {
		if r.Key() == key {
			found = append(found, r)
		}
	}
	return found
}

// HasBegun waits until requests for at least n different keys have arrived.
func (e *Endpoint) HasBegun(t testing.TB, n int) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprintf("%d tasks begun", n), func() (bool, any) {
		got := len(e.BegunRuns())
		return got >= n, got
	})
}

// HasDone waits until requests for at least n different keys have been answered.
func (e *Endpoint) HasDone(t testing.TB, n int) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprintf("%d tasks done", n), func() (bool, any) {
		got := len(e.DoneRuns())
		return got >= n, got
	})
}

// Numbers returns n lines of input for `publish --from`: [from], [from+1] and so on.
func Numbers(from, n int) *strings.Reader {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "[%d]\n", from+i)
	}
	return strings.NewReader(b.String())
}

// PublishNumbers runs `magne-actors publish` to send n jobs with consecutive numbers as arguments.
func PublishNumbers(t testing.TB, a *App, task string, from, n int) {
	t.Helper()
	CommandIn(t, a.Dir, nil, Numbers(from, n), "publish", "-c", a.Config, "--from", "-", task).Want(t, 0)
}

// Hook returns the YAML for a pool "p" whose task "hook" is an HTTP request to url. more holds
// additional settings of the pool.
func Hook(queue, url, more string) string {
	return fmt.Sprintf("p:\n  queue: %s\n  tasks: {hook: {http: {url: %q}}}\n%s\n", queue, url, Indent(more))
}
