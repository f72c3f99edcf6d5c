package child

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/taskcontext"
	"github.com/magne-actors/magne-actors/task"
)

// A program with its own signal handler cancels the context when the supervisor sends SIGTERM after a drain.
func TestPlainCancellationIsAShutdownOnlyAfterADrain(t *testing.T) {
	for _, drained := range []bool{false, true} {
		if got := causeForTasks(context.Canceled, drained).Unwrap(); (got != nil) != drained {
			t.Errorf("drained %v: got the cause %v", drained, got)
		}
	}
}

// lateContext ends without waking the goroutines that wait for it, as if they had not been scheduled yet.
type lateContext struct {
	context.Context
	done chan struct{}
}

func (c lateContext) Done() <-chan struct{} { return c.done }

// firstReply serves one task, and returns the first frame about it.
func firstReply(ctx context.Context, t *testing.T, handler task.HandlerFunc) mwp.Frame {
	t.Helper()
	mux := task.NewMux()
	mux.Handle("t", handler)
	in, toWorker := io.Pipe()
	fromWorker, out := io.Pipe()
	served := make(chan error, 1)
	go func() { served <- serve(ctx, mux, Options{}, in, out) }()
	r := mwp.NewReader(fromWorker, mwp.Limits{})
	w := mwp.NewWriter(toWorker, mwp.Limits{})
	_, helloErr := r.Next()
	welcomeErr := w.Write(&mwp.Frame{Type: mwp.Welcome, Proto: mwp.Proto, Concurrency: 1})
	taskErr := w.Write(&mwp.Frame{Type: mwp.Task, ID: 1, Name: "t", Attempt: 1})
	reply, replyErr := r.Next()
	if reply.Type == mwp.Bye { // the worker asks for a drain before or after the reply
		reply, replyErr = r.Next()
	}
	if err := errors.Join(helloErr, welcomeErr, taskErr, replyErr); err != nil {
		t.Fatal(err)
	}
	fromWorker.Close()
	toWorker.CloseWithError(io.ErrClosedPipe)
	<-served
	return reply
}

func TestHandlerThatNoticesASignalBeforeServeDoes(t *testing.T) {
	signal := errors.New("terminated signal received")
	succeed := func(context.Context) error { return nil }
	fail := func(context.Context) error { return io.ErrUnexpectedEOF }
	record := func(ctx context.Context) error {
		_, err := taskOf(ctx).RunStep(taskcontext.StepRequest{Op: taskcontext.StepRecord, Name: "half", Value: []byte("1")})
		return err
	}
	for name, c := range map[string]struct {
		cause    error // nil: Serve's context does not end
		finish   func(context.Context) error
		wantType mwp.Type
		wantKind string
	}{
		"it returns nil":                  {signal, succeed, mwp.Error, "Cancelled"},
		"it returns an error":             {signal, fail, mwp.Error, "Cancelled"},
		"it records a step":               {signal, record, mwp.Error, "Cancelled"},
		"no signal":                       {nil, succeed, mwp.OK, ""},
		"no signal, and a step":           {nil, record, mwp.Request, string(taskcontext.StepRecord)},
		"the program ends its own worker": {context.Canceled, succeed, mwp.OK, ""},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			got := firstReply(lateContext{ctx, make(chan struct{})}, t, func(ctx context.Context, _ *task.Message) error {
				if c.cause != nil {
					cancel(c.cause)
				}
				return c.finish(ctx)
			})
			if got.Type != c.wantType || got.Kind != c.wantKind {
				t.Errorf("got the frame %v of kind %q, want %v of kind %q", got.Type, got.Kind, c.wantType, c.wantKind)
			}
		})
	}
}
