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
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/queued"
	"github.com/magne-actors/magne-actors/internal/taskcontext"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// Recorder is a [magne.Sender] and [magne.Caller] that records jobs instead of publishing them. The zero value is ready
// to use, and it is safe for concurrent use.
//
// It also answers [magne.Status], [magne.List], [magne.Counts] and [magne.Cancel]. A job stays queued until
// [magne.Wait] runs its [Stub]. A send with [magne.UnlessPending] that shares a job is not recorded.
// [magne.Holds] returns what [magne.Job.Hold] has set, but a hold delays no job. [magne.Schedules] returns what
// [magne.Job.SetSchedule] has defined, and only [Recorder.Trigger] sends their jobs.
type Recorder struct {
	Err error // if not nil, every Send returns it; set it before the first Send

	mu      sync.Mutex
	sent    []Message
	stubs   map[stubKey]task.Handler
	queued  []Message                // those of sent that have not started, and are neither cancelled nor replaced
	records []jobstore.Record        // the most recently changed is last
	waited  map[string]chan struct{} // the jobs that a magne.Wait is running; it closes the channel

	schedules map[string]*schedule

	holds []job.Hold

	steps   []string
	signals sync.Map        // the first one of each name, for tasks that are not durable
	unread  []durable.Taken // the signals for durable tasks
}

// Message is a recorded job.
type Message struct {
	*task.Message
	Due time.Time // when the job is to run; zero means immediately
}

// Send implements magne.Sender. Like a real publisher, it rejects messages that cannot be encoded, and jobs
// that an earlier job with their id would keep from running.
func (r *Recorder) Send(ctx context.Context, queue string, m *task.Message, opts ...publisher.TaskOption) error {
	if r.Err != nil {
		return r.Err
	}
	if _, err := (codec.JSON{}).Encode(m); err != nil {
		return fmt.Errorf("%w: %w", broker.ErrInvalid, err)
	}
	with := *m
	due := time.Time{}
	now := time.Now()
	with.Queue = queue
	for _, option := range opts {
		option(&due, now)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	wanted := queued.WantedIn(ctx)
	if wanted[m.ID].ChosenID {
		if why := r.refusal(&with); why != "" {
			return &publisher.Error{MessageID: m.ID, Err: fmt.Errorf("%w: %s", publisher.ErrIDInUse, why)}
		}
	}
	r.enqueue(Message{&with, due}, wanted)
	return nil
}

// Context returns a context for calling a handler directly in a test. Jobs that the handler sends
// through magne.From, magne.OnSuccess or task.Send are recorded immediately. Durable steps run without a job store:
// sleeps are skipped, a gather runs the [Stub] of each member, and signals come from [Recorder.Signal].
func (r *Recorder) Context(ctx context.Context) context.Context {
	ctx = context.WithValue(ctx, job.RecorderKey{}, r)
	ctx = context.WithValue(ctx, taskcontext.StepsKey{}, &stepRunner{ctx: ctx, recorder: r})
	return context.WithValue(ctx, taskcontext.SendKey{}, sender(func(j task.Job) (string, error) {
		parent := task.Current(ctx)
		j.ID = cmp.Or(j.ID, task.SentID(parent.ID, len(r.Messages())+1))
		return j.ID, r.Send(ctx, cmp.Or(j.Queue, parent.Queue), job.Message(&j), publisher.In(j.Delay))
	}))
}

type sender func(task.Job) (string, error)

func (s sender) Send(j task.Job) (string, error) { return s(j) }

// Messages returns all recorded jobs, in the order they were sent.
func (r *Recorder) Messages() []Message {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.sent)
}

// Sent returns the arguments of all recorded jobs of kind j, in the order they were sent.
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

// Start runs jobs with an in-memory broker until the test ends. It logs to the test's output. It has no job
// store: for Wait, Status, Unique or Durable, use [StartWith].
func Start(t testing.TB, roles ...magne.Role) *magne.Runtime {
	t.Helper()
	return StartWith(t, magne.Options{}, roles...)
}

// StartWith is like [Start], with options such as a job store.
func StartWith(t testing.TB, o magne.Options, roles ...magne.Role) *magne.Runtime {
	t.Helper()
	o.Logger = cmp.Or(o.Logger, slog.New(slog.NewTextHandler(t.Output(), nil)))
	o.InMemory = o.URL == "" && o.Dir == ""
	m, err := magne.Start(t.Context(), o, roles...)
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
