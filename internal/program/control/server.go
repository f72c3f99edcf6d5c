package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"syscall"
	"time"
)

const (
	snapshotTimeout = 2 * time.Second  // for Source.Tree, including the wait for an earlier snapshot
	responseTimeout = 10 * time.Second // for writing a response to a slow client
	profileTimeout  = 10 * time.Minute // for writing a profile, whose duration the client chooses
	closeTimeout    = time.Second      // for requests in progress when the server stops
)

// Serve serves the control API on the unix socket at path until ctx ends, and then returns nil.
// Requests in progress get one more second. It returns an error immediately if it cannot listen:
// ErrInUse if another instance is listening there, unless src has SharedSocket. log may be nil.
func Serve(ctx context.Context, path string, src Source, log *slog.Logger) error {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if src.SharedSocket {
		path = UsableSocket(path)
	}
	sock, err := listen(ctx, path)
	for src.SharedSocket && errors.Is(err, ErrInUse) {
		path = nextSocket(path)
		sock, err = listen(ctx, path)
	}
	if err != nil {
		return err
	}
	return serve(ctx, sock, src, log)
}

func serve(ctx context.Context, sock *socket, src Source, log *slog.Logger) error {
	if src.Program != "" {
		dir, _ := syscall.Getwd() // unlike $PWD, it has no links, which would change the meaning of ".."
		log.Info("to open the web UI, run", "command", uiCommand(src.Program, dir, sock.path))
	}
	log.Info("control socket open", "socket", sock.path)
	defer sock.remove()
	var keeper sync.WaitGroup
	defer keeper.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Goroutines: recreates the socket file if it is removed; ends before serve returns.
	keeper.Go(func() { sock.watchFile(ctx, log) })
	if err := AnswerOn(ctx, sock, &http.Server{Handler: onlyFor(src.Origin, newHandler(ctx, src))}, log); err != nil {
		return fmt.Errorf("control: serve %q: %w", sock.path, err)
	}
	return nil
}

// newHandler returns a handler for all routes. Long polls return when ctx ends.
func newHandler(ctx context.Context, src Source) http.Handler {
	mux := http.NewServeMux()
	for _, r := range routes(ctx.Done(), src) {
		mux.Handle(r.method+" "+r.path, r.handler)
	}
	if src.Page != nil {
		mux.Handle(PagePath, src.Page)
	}
	return mux
}

func slow(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(profileTimeout))
		h(w, r)
	}
}

// serveSnapshot takes a snapshot and writes view of it as JSON. It responds with 503 if the snapshot
// fails or times out, and with 404 if its subject does not exist.
func serveSnapshot[T any](w http.ResponseWriter, r *http.Request, s *snapshots[T], view func(T) any) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(snapshotTimeout + responseTimeout))
	ctx, cancel := context.WithTimeout(r.Context(), snapshotTimeout)
	defer cancel()
	code := http.StatusServiceUnavailable
	var body any
	n, err := s.get(ctx)
	switch {
	case err == nil:
		code = http.StatusOK
		body = view(n)
	case errors.Is(err, ErrNoBroker), errors.Is(err, ErrNotFound):
		code = http.StatusNotFound
		fallthrough
	default:
		body = problem{Error: err.Error()}
	}
	write(w, code, body)
}

// write writes a JSON response.
func write(w http.ResponseWriter, code int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has disconnected
}

// problem is the body of an error response.
type problem struct {
	Error string `json:"error"`
	// For reload and diff: the errors in the file, and the changes that were applied despite the
	// failure.
	Mistakes []string `json:"mistakes,omitempty"`
	Changes  []Change `json:"changes,omitempty"`
	// For /readyz: the state of each component.
	Detail any `json:"detail,omitempty"`
}

// snapshots takes one snapshot at a time, so that a Source that hangs costs
// one goroutine and not one for each request.
type snapshots[T any] struct {
	take func() (T, error)
	turn chan struct{} // holds a token while take runs
}

func newSnapshots[T any](take func() (T, error)) *snapshots[T] {
	return &snapshots[T]{take: take, turn: make(chan struct{}, 1)}
}

var (
	errNoTree  = errors.New("the supervision tree has not started yet")
	errTooSlow = errors.New("no snapshot in time")
)

// get blocks until there is a snapshot or ctx ends.
func (s *snapshots[T]) get(ctx context.Context) (v T, err error) {
	select {
	case s.turn <- struct{}{}:
	case <-ctx.Done():
		return v, errTooSlow
	}
	out := make(chan taken[T], 1)
	// Goroutines: one snapshot at a time; recovers, and ends when the Source returns.
	go s.run(out)
	select {
	case t := <-out:
		return t.value, t.err
	case <-ctx.Done():
		return v, errTooSlow
	}
}

type taken[T any] struct {
	value T
	err   error
}

// run calls take and sends the result to out. It sends from a deferred function, with an error
// preset, so that a panic or Goexit in the Source also produces a result.
func (s *snapshots[T]) run(out chan<- taken[T]) {
	t := taken[T]{err: errors.New("taking the snapshot failed")}
	defer func() {
		if p := recover(); p != nil {
			t = taken[T]{err: fmt.Errorf("taking the snapshot panicked: %v", p)}
		}
		out <- t
		<-s.turn
	}()
	v, err := s.take()
	t = taken[T]{v, err}
}
