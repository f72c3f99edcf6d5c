package magne

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/task"
)

// Job is a kind of job: a task with the type of its arguments, and the queue that its messages
// wait in. The arguments travel as [task.Arguments] has it: the fields of a struct by their
// names in JSON, which are the parameters of a task in Python.
type Job[A any] struct {
	Name  string // of the task
	Queue string // default: Name

	// Priorities is the highest [Priority] in its queue, the same for all jobs there. A queue
	// with priorities is not replicated, and cannot be changed once it is there.
	Priorities uint8
}

// Role is what a process has to do with a kind of job: run it, as [Job.Do] says, or only send
// it, as the Job itself does, or send it at certain times, as [Job.On] says.
type Role interface{ role() role }

type role struct {
	queue, name string
	priorities  uint8
	handler     task.Handler                  // nil: it is only sent
	schedule    func() (task.Schedule, error) // nil: none
}

func (j Job[A]) role() role { return role{queue: j.queue(), name: j.Name, priorities: j.Priorities} }
func (r role) role() role   { return r }

func (j Job[A]) queue() string { return cmp.Or(j.Queue, j.Name) }

// Do has f run the jobs. It panics if A can never be decoded, as a channel.
func (j Job[A]) Do(f func(context.Context, A) error) Role {
	r := j.role()
	r.handler = task.Func(f)
	return r
}

// Sender brings messages to a queue: a [*Runtime], a [*publisher.Publisher], [OnSuccess], or a
// magnetest.Recorder.
type Sender interface {
	Send(ctx context.Context, queue string, m *task.Message, opts ...publisher.TaskOption) error
}

// Send sends a job and returns its id when the broker has it. It waits for a broker that is
// away until ctx ends. The error says whether the job may have arrived: if it wraps
// [broker.ErrUnknown], the job may run: sent again with this id (see [ID]), it runs twice
// unless the first is still waiting or running in the same instance.
func (j Job[A]) Send(ctx context.Context, to Sender, a A, opts ...Option) (id string, err error) {
	return j.With(a, opts...).Send(ctx, to)
}

// With is the job with its arguments, as the beginning or a later part of a [Chain].
func (j Job[A]) With(a A, opts ...Option) Chain[any] {
	s := newSending(j.role(), opts)
	var err error
	if s.message.Args, s.message.Kwargs, err = task.Arguments(a); err != nil {
		s.errs = append(s.errs, err)
	}
	return Chain[any]{[]sending{s}}
}

// OnSuccess is the Sender for a handler, with its context: the job leaves when the task has
// succeeded, and not if it fails. See [task.Send].
//
//	_, err := receipt.Send(ctx, magne.OnSuccess{}, Receipt{Order: o.ID})
type OnSuccess struct{}

// Send makes OnSuccess a [Sender].
func (OnSuccess) Send(ctx context.Context, queue string, m *task.Message, opts ...publisher.TaskOption) error {
	s := sending{queue: queue, message: *m, options: opts}
	_, err := task.Send(ctx, s.job())
	return err
}

// Option says something about one job that is sent.
type Option func(*sending)

type sending struct {
	message task.Message
	options []publisher.TaskOption
	errs    []error
	queue   string
	timed   bool // by At
	into    task.Into
}

func newSending(r role, opts []Option) sending {
	s := sending{queue: r.queue, message: task.Message{Name: r.name}}
	for _, option := range opts {
		option(&s)
	}
	if q := (broker.Queue{Name: r.queue, Priorities: r.priorities}); s.message.Priority > r.priorities {
		s.errs = append(s.errs, fmt.Errorf("%w, see Job.Priorities", q.CheckPriority(int(s.message.Priority))))
	}
	return s
}

// job is s for whoever sends it later.
func (s *sending) job() task.Job {
	due, now, m := time.Time{}, time.Now(), &s.message
	for _, option := range s.options {
		option(&due, now)
	}
	return task.Job{
		Queue: s.queue, Name: m.Name, ID: m.ID, Args: m.Args, Kwargs: m.Kwargs, Headers: m.Headers,
		Delay: max(0, due.Sub(now)), Expires: m.Expires, Priority: m.Priority, Into: s.into, Then: m.Then,
	}
}

// In has a job run after a time, at most [publisher.MaxDelay]. It waits on the broker.
func In(after time.Duration) Option {
	return func(s *sending) {
		if after < 0 {
			s.errs = append(s.errs, fmt.Errorf("a delay of %v is in the past", after))
		}
		s.options = append(s.options, publisher.In(after))
	}
}

// At has a job run at a moment. What is due already is run at once.
func At(moment time.Time) Option {
	return func(s *sending) { s.options, s.timed = append(s.options, publisher.At(moment)), true }
}

// Until has a job dropped that has not begun by then.
func Until(moment time.Time) Option { return func(s *sending) { s.message.Expires = moment } }

// Priority has a job begin before those with a lower one. It is at most Job.Priorities; default: 0.
func Priority(n uint8) Option { return func(s *sending) { s.message.Priority = n } }

// ID gives a job an id, by which a job that is sent twice is known. Default: a random one.
func ID(id string) Option { return func(s *sending) { s.message.ID = id } }

// Header gives the handler something beside the arguments, see [task.Current].
func Header(name, value string) Option {
	return func(s *sending) {
		if s.message.Headers == nil {
			s.message.Headers = map[string]string{}
		}
		s.message.Headers[name] = value
	}
}
