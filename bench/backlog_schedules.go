package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	sending "github.com/magne-actors/magne-actors/broker/publisher"
)

// manySchedules measures schedules in the job store: while none is due, and when all are.
func (f *backlogFixture) manySchedules(ctx context.Context) []backlogRow {
	n := f.scaled(100_000)
	f.start(ctx, backlogConfig{})
	f.fail(f.command(ctx, "", "pause", "work")) // so that the runs stay in the queue, where they are counted
	if f.err != nil {
		return nil
	}
	client, err := sending.New(sending.Options{Dialer: amqp.Dialer{URL: f.url}})
	if err != nil {
		f.fail(err)
		return nil
	}
	defer func() { f.fail(client.Close(ctx)) }()

	later := time.Now().Add(12 * time.Hour)
	idleWithNone := f.idleCPU(ctx)
	f.defineSchedules(ctx, client, 100, later)
	pageOfFew := f.timeToList(ctx)
	defining := f.defineSchedules(ctx, client, n, later)
	idle := f.idleCPU(ctx)
	page := f.timeToList(ctx)

	due := time.Now().Add(2*defining + time.Minute).Truncate(time.Minute)
	f.defineSchedules(ctx, client, n, due)
	if time.Now().After(due) {
		f.notes = append(f.notes, "some schedules were changed after their time")
	}
	f.fail(pause(ctx, time.Until(due)))
	f.awaitReady(ctx, n)
	allSent := time.Since(due)
	began := time.Now()
	f.send(ctx, n, 1, 0)
	published := time.Since(began)
	return []backlogRow{
		{Figure: fmt.Sprintf("CPU time in %v while none of %d schedules is due", f.window, n), Unit: "ms", Value: idle, Against: "no schedules", Baseline: idleWithNone},
		{Figure: fmt.Sprintf("sending %d runs that are due at once", n), Unit: "s", Value: allSent.Seconds(), Against: "`publish --from`", Baseline: published.Seconds()},
		{Figure: fmt.Sprintf("a page of `schedule list` with %d schedules", n), Unit: "ms", Value: page, Against: "100 schedules", Baseline: pageOfFew},
	}
}

// defineSchedules gives n schedules the same time of day, and returns how long that took.
func (f *backlogFixture) defineSchedules(ctx context.Context, to magne.Caller, n int, at time.Time) time.Duration {
	began := time.Now()
	cron := at.UTC().Format("4 15 * * *")
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(64)
	for i := range n {
		// Goroutines: one for each call; Wait waits for them.
		calls.Go(func() error {
			s := magne.Schedule{Name: fmt.Sprintf("customer%d/report", i), Cron: cron}
			_, err := magne.Job[int]{Name: "other", Queue: "work"}.SetSchedule(ctx, to, s, i)
			return err
		})
	}
	f.fail(calls.Wait())
	return time.Since(began)
}

// idleCPU returns the milliseconds that the instance, its workers and the servers use while nothing is sent.
func (f *backlogFixture) idleCPU(ctx context.Context) float64 {
	f.fail(pause(ctx, f.window)) // lets the servers finish their background work
	before := f.cpu()
	f.fail(pause(ctx, f.window))
	return milliseconds(f.cpu() - before)
}

// timeToList returns the median milliseconds of the command, for prefixes all over the list.
func (f *backlogFixture) timeToList(ctx context.Context) float64 {
	prefixes := []string{"customer", "customer1", "customer3", "customer5", "customer9"}
	return median(prefixes, func(prefix string) float64 {
		began := time.Now()
		f.fail(f.command(ctx, "", "schedule", "list", prefix))
		return milliseconds(time.Since(began))
	})
}

func (f *backlogFixture) awaitReady(ctx context.Context, n int) {
	admin, err := amqp.Dialer{URL: f.url}.Admin(ctx)
	if err != nil {
		f.fail(err)
		return
	}
	defer admin.Close(ctx)
	ready := 0
	if !f.await(ctx, func() bool {
		counts, err := admin.Queue(ctx, "work")
		f.fail(err)
		ready = counts.Ready
		return ready >= n
	}) {
		f.notes = append(f.notes, fmt.Sprintf("only %d of %d runs were sent in %v", ready, n, f.timeout))
	}
}
