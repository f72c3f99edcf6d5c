package queuecmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/queued"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
	"github.com/magne-actors/magne-actors/task"
)

const recordHelp = "With --record-queued the jobs get their records at once, so `magne-actors job` can show, list and cancel them\n" +
	"while they wait. If no instance with a job store replies, they are still published, with a warning.\n\n"

// jobRecorder gives the confirmed jobs their records, for --record-queued. A nil one does nothing.
type jobRecorder struct {
	target   *target
	caller   *publisher.Publisher
	reporter *queued.Reporter

	window    chan struct{}    // has an element for each job that is tracked and not yet reported, so that confirmed never blocks
	confirmed chan *queued.Job // the send queue sends, and close closes
	done      chan struct{}    // report closes it
}

func newJobRecorder(ctx context.Context, t *target, warnings io.Writer) (*jobRecorder, error) {
	caller, err := publisher.New(publisher.Options{Dialer: t.dialer}) //nolint:contextcheck // close ends it
	if err != nil {
		return nil, err
	}
	warn := func(cause string) { fmt.Fprintln(warnings, "warning: the queued jobs may have no records:", cause) }
	const size = publishWindow + queued.MaxJobs
	r := &jobRecorder{
		target: t, caller: caller, reporter: queued.NewReporter(caller.Begin, warn),
		window: make(chan struct{}, size), confirmed: make(chan *queued.Job, size), done: make(chan struct{}),
	}
	// Goroutines: reports the confirmed jobs, also after an interrupt; ends in close.
	go r.report(context.WithoutCancel(ctx))
	return r, nil
}

// track must be called before a message is published. It returns the function for the message's result, which also
// calls next.
func (r *jobRecorder) track(ctx context.Context, raw *task.Raw, next func(sendqueue.Result)) func(sendqueue.Result) {
	if r == nil {
		return next
	}
	t := r.target
	m, err := t.codec.Decode(raw)
	if err != nil { // the pool cannot decode it either, and records that
		return next
	}
	var due time.Time
	if t.due != nil {
		due = *t.due
	}
	j := queued.Describe(t.queue.Name, m, due)
	if t.id != "" {
		r.reporter.Prepare(ctx, []*queued.Job{j})
	}
	r.window <- struct{}{}
	return func(result sendqueue.Result) {
		if result.Err == nil && result.Release == nil {
			r.confirmed <- j
		} else {
			<-r.window
		}
		next(result)
	}
}

func (r *jobRecorder) report(ctx context.Context) {
	defer close(r.done)
	for first := range r.confirmed {
		batch := []*queued.Job{first}
		for range len(r.confirmed) {
			batch = append(batch, <-r.confirmed)
		}
		r.reporter.Record(ctx, batch)
		for range batch {
			<-r.window
		}
	}
}

// close waits for the remaining records. Each published message must have its result.
func (r *jobRecorder) close(ctx context.Context) {
	if r == nil {
		return
	}
	close(r.confirmed)
	<-r.done
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = r.caller.Close(ctx) // each request has been answered or has failed
}
