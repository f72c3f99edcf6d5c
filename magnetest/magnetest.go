package magnetest

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// Recorder is a [magne.Sender] that keeps what is sent. The zero value is ready for use, by
// several goroutines.
type Recorder struct {
	Err error // if not nil, what each Send returns; set it before the first one

	mu   sync.Mutex
	sent []Message
}

// Message is one that was sent.
type Message struct {
	*task.Message
	Due time.Time // zero: at once
}

// Send implements magne.Sender. It refuses what no broker would be given.
func (r *Recorder) Send(_ context.Context, queue string, m *task.Message, opts ...publisher.TaskOption) error {
	if r.Err != nil {
		return r.Err
	}
	if _, err := (codec.JSON{}).Encode(m); err != nil {
		return fmt.Errorf("%w: %w", broker.ErrInvalid, err)
	}
	with, due, now := *m, time.Time{}, time.Now()
	with.Queue = queue
	for _, option := range opts {
		option(&due, now)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sent = append(r.sent, Message{&with, due})
	return nil
}

// Context is ctx for a handler that a test calls: what that sends to magne.OnSuccess, or by
// task.Send, is recorded at once.
func (r *Recorder) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, task.SendKey{}, sender(func(j task.Job) (string, error) {
		parent := task.Current(ctx)
		j.ID = cmp.Or(j.ID, task.SentID(parent.ID, len(r.Messages())+1))
		return j.ID, r.Send(ctx, cmp.Or(j.Queue, parent.Queue), job.Message(&j), publisher.In(j.Delay))
	}))
}

type sender func(task.Job) (string, error)

func (s sender) Send(j task.Job) (string, error) { return s(j) }

// Messages are all that were sent, in their order.
func (r *Recorder) Messages() []Message {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.sent)
}

// Sent returns the arguments of each job of one kind that was sent, in their order.
func Sent[A any](t testing.TB, r *Recorder, j magne.Job[A]) []A {
	t.Helper()
	var list []A
	read := task.Func(func(_ context.Context, a A) error {
		list = append(list, a)
		return nil
	})
	for _, m := range r.Messages() {
		if m.Name != j.Name || m.Queue != cmp.Or(j.Queue, j.Name) {
			continue
		}
		if err := read.Handle(t.Context(), m.Message); err != nil {
			t.Errorf("magnetest: job %s: %v", m.ID, err)
		}
	}
	return list
}

// Start runs jobs with a broker in memory until the test ends. The log is that of the test.
func Start(t testing.TB, roles ...magne.Role) *magne.Runtime {
	t.Helper()
	m, err := magne.Start(t.Context(), magne.Options{Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}, roles...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Stop(context.WithoutCancel(t.Context())); err != nil {
			t.Error("magnetest:", err)
		}
	})
	return m
}
