package magne

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/queued"
)

// SendMany sends one job for each element of args, all with the same options; see the function [SendMany].
func (j Job[A]) SendMany(ctx context.Context, to Sender, args []A, opts ...Option) (ids []string, err error) {
	jobs := make([]Chain[any], len(args))
	for i, a := range args {
		jobs[i] = j.With(a, opts...)
	}
	return SendMany(ctx, to, jobs...)
}

// SendMany sends jobs without waiting for their results; see [Job.SendMany].
func (f Func[A, R]) SendMany(ctx context.Context, to Sender, args []A, opts ...Option) (ids []string, err error) {
	return Job[A](f).SendMany(ctx, to, args, opts...)
}

// SendMany sends a batch of jobs or chains, and returns their ids in order. It blocks like [Job.Send]. A
// [*Runtime] or a [*publisher.Publisher] publishes all of them before it waits for the confirms. Any other
// Sender gets them one at a time.
//
// If a job is invalid, or two have the same id, none is sent. If some were not confirmed, the ids are
// returned with a [*BatchError].
func SendMany[R any](ctx context.Context, to Sender, jobs ...Chain[R]) (ids []string, err error) {
	batch, err := checkBatch(jobs)
	var results []error
	if p := publisherOf(ctx, to); err == nil && p != nil {
		ids, results, err = publishBatch(ctx, p, batch)
	} else if err == nil {
		for _, c := range jobs {
			id, err := c.Send(ctx, to)
			ids = append(ids, id)
			results = append(results, err)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("magne: no job of the batch was sent: %w", err)
	}
	if cmp.Or(results...) != nil {
		return ids, &BatchError{results}
	}
	return ids, nil
}

// BatchError means that not all jobs of a batch were confirmed.
type BatchError struct {
	Results []error // for each job, nil or the error that [Job.Send] would return
}

// Error returns the number of failures and the first of them.
func (e *BatchError) Error() string {
	return fmt.Sprintf("%d of %d jobs were not confirmed; the first error: %v", len(e.Unwrap()), len(e.Results), cmp.Or(e.Results...))
}

// Unwrap returns the errors that are not nil.
func (e *BatchError) Unwrap() []error {
	return slices.DeleteFunc(slices.Clone(e.Results), func(err error) bool { return err == nil })
}

func checkBatch[R any](jobs []Chain[R]) (batch []sending, err error) {
	seen := map[string]bool{}
	for i, c := range jobs {
		s, err := c.first()
		switch id := s.message.ID; {
		case s.needsRevision():
			err = errors.New("the options Replace and UnlessPending do not work in a batch")
		case id != "" && seen[id]:
			err = fmt.Errorf("an earlier job also has the id %q", id)
		}
		if err != nil {
			return nil, fmt.Errorf("job %d: %w", i+1, err)
		}
		seen[s.message.ID] = true
		batch = append(batch, s)
	}
	return batch, nil
}

// publisherOf returns the Publisher behind a Sender, or nil.
func publisherOf(ctx context.Context, to Sender) *publisher.Publisher {
	if r, ok := to.(interface {
		openSender(context.Context) *publisher.Publisher
	}); ok { // also a type that embeds a Runtime
		return r.openSender(ctx)
	}
	p, _ := to.(*publisher.Publisher)
	return p
}

func (r *Runtime) openSender(ctx context.Context) *publisher.Publisher {
	if r.awaitOpen(ctx) != nil {
		return nil // each Send then returns the error
	}
	return r.sender
}

func publishBatch(ctx context.Context, p *publisher.Publisher, batch []sending) (ids []string, results []error, err error) {
	jobs := make([]publisher.BatchJob, len(batch))
	var wanted queued.Wanted
	for i := range batch {
		s := &batch[i]
		wanted = s.assignID(wanted)
		ids = append(ids, s.message.ID)
		jobs[i] = publisher.BatchJob{Queue: s.queue, Message: &s.message, Options: s.options}
	}
	results, err = p.SendBatch(wanted.Context(ctx), jobs)
	for i := range results {
		results[i] = batch[i].unsent(results[i])
	}
	return ids, results, err
}
