package actors

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// This file is how the jobs of a task are collected and encoded, on the goroutines of the task.
// sequel.go is how they are published.

// What one task may send: it is all in memory until the broker has it.
const (
	maxSent      = 1000
	maxSentBytes = 16 << 20
)

// maxDepth is where job.HeaderDepth starts again at 1, for a task that sends itself for ever.
const maxDepth = 1 << 29

// sentList is what a task has sent, the last job first. It is never changed.
type sentList struct {
	job      sentJob
	before   *sentList
	n, bytes int
}

// sentAll takes the place of the list when the task has ended.
var sentAll = new(sentList)

// Send is for task.Send.
func (t *taskContext) Send(j task.Job) (string, error) {
	parent, given := t.run.task.Load(), j.ID
	for {
		last := t.sent.Load()
		if last == sentAll || t.run.state.Load() != stateRunning {
			return "", task.ErrNotRunning
		}
		had := cmp.Or(last, &sentList{})
		j.ID = cmp.Or(given, task.SentID(parent.ID, had.n+1))
		sent, err := t.encode(&j, parent)
		if err != nil {
			return "", err
		}
		next := &sentList{sent, last, had.n + 1, had.bytes + len(sent.Body)}
		if next.n > maxSent || next.bytes > maxSentBytes {
			return "", fmt.Errorf("a task may send %d jobs of %d MiB in all: send a job that sends the rest", maxSent, maxSentBytes>>20)
		}
		if t.sent.CompareAndSwap(last, next) {
			return j.ID, nil
		}
	}
}

// succeeded is the verdict on a task whose handler has returned nil.
func (t *taskContext) succeeded(m *task.Message) verdict {
	t.checkResult(t.run.generation.pool.MaxBody)
	list := t.sent.Swap(sentAll)
	if list == nil && len(m.Then) == 0 {
		return verdict{action: ackIt, attempt: m.Attempt}
	}
	s := &sequel{result: t.result.Load(), goesOn: len(m.Then) > 0}
	for ; list != nil; list = list.before {
		s.jobs = append(s.jobs, list.job)
	}
	slices.Reverse(s.jobs)
	if s.goesOn {
		next, err := t.nextStep(m)
		if err != nil {
			return unsent(m.Attempt, fmt.Errorf("the next step, %q: %w", m.Then[0].Name, err))
		}
		s.jobs = append(s.jobs, next)
	}
	return verdict{action: ackIt, attempt: m.Attempt, sequel: s}
}

// unsent is the verdict on a task whose jobs cannot be sent. Its dead letter is all that tells of them.
func unsent(attempt int, err error) verdict {
	err = fmt.Errorf("the task has succeeded, but what follows it cannot be sent: %w", err)
	return verdict{action: deadLetterIt, attempt: attempt, reason: reasonDiscarded, kind: task.KindUnsent, err: err}
}

// nextStep takes the caller along, who waits for the end of the chain.
func (t *taskContext) nextStep(m *task.Message) (sentJob, error) {
	r, d := cmp.Or(t.result.Load(), &result{}), t.run.message
	if r.missing != "" && passesResult(m) {
		return sentJob{}, errors.New("it takes the result, and there is none: " + r.missing)
	}
	j, err := job.Next(m, r.raw)
	if err != nil {
		return sentJob{}, err
	}
	next, err := t.encode(&j, m)
	if d.ReplyTo != "" {
		next.ReplyTo, next.CorrelationID = d.ReplyTo, cmp.Or(d.CorrelationID, m.ID)
	}
	return next, err
}

// passesResult reports whether m is a step of a chain whose result the next step takes.
func passesResult(m *task.Message) bool { return len(m.Then) > 0 && m.Then[0].Into != "" }

// encode writes a job as the pool of its queue reads it, and as JSON if that is elsewhere.
func (t *taskContext) encode(j *task.Job, parent *task.Message) (sentJob, error) {
	p := t.run.generation.pool
	queue, now := cmp.Or(j.Queue, p.Queue.Name), time.Now()
	format := task.Codec(codec.JSON{})
	if reader := p.pools.reader(queue); reader != nil {
		// Of a queue that is taken as it is, the priorities are not known.
		if err := reader.Queue.CheckPriority(int(j.Priority)); err != nil && reader.Queue.Declare != broker.DeclarePassive {
			return sentJob{}, err
		}
		format = reader.Codec
	}
	out, err := job.Publication(format, queue, job.Message(j), now)
	if err == nil && j.Delay > 0 {
		err = job.Postpone(out, queue, now.Add(j.Delay), now)
	}
	if err != nil {
		return sentJob{}, err
	}
	job.Inherit(out, parent)
	if out.Headers == nil {
		out.Headers = map[string]any{}
	}
	out.Headers[job.HeaderDepth] = int64(count(t.run.message.Headers[job.HeaderDepth], 0)%maxDepth + 1)
	return sentJob{Publication: *out, queue: queue}, nil
}
