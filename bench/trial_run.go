package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/bench/internal/report"
)

// trialRun is a trial in progress, with its queue, worker processes and tally of completion times.
type trialRun struct {
	*trial

	run      report.Run
	file     string // path of the tally file
	tally    tally
	feed     feed
	commands []*exec.Cmd
	workers  processGroup
	launched time.Time
}

// runGroup runs a group of trials concurrently and calls ended for each, one call at a time. It fills
// all queues first. Each target starts once the previous one has finished a task, so that their
// startups do not compete for CPU.
func (v *environment) runGroup(ctx context.Context, group []*trial, ended func(*trial, report.Run, error)) {
	var runs []*trialRun
	for _, t := range group {
		if ctx.Err() != nil {
			break
		}
		l := &trialRun{trial: t, run: t.record()}
		l.run.SideBySide = len(group) > 1
		if err := l.prepare(ctx, v); err != nil {
			ended(t, l.run, errors.Join(err, l.clear(ctx, v)))
			continue
		}
		runs = append(runs, l)
	}
	var running sync.WaitGroup
	var turn sync.Mutex
	for _, l := range runs {
		begun, begin := context.WithCancel(ctx)
		// Goroutines: one for each trial, until its tasks are done or its time limit is reached.
		running.Go(func() {
			defer begin()
			err := l.measure(ctx, begin)
			turn.Lock()
			defer turn.Unlock()
			ended(l.trial, l.run, err)
			if err == nil && !l.run.Finished() {
				fmt.Fprintln(v.log, l.workers[0].check()) // the worker's output may explain the timeout
			}
		})
		<-begun.Done()
	}
	running.Wait()
	for _, l := range runs {
		if err := l.clear(ctx, v); err != nil {
			ended(l.trial, l.run, err)
		}
	}
}

// prepare does the untimed setup: it starts the server, builds the commands and fills the queue.
func (l *trialRun) prepare(ctx context.Context, v *environment) error {
	c := l.target
	s, err := v.server(ctx, c.store.server)
	if err != nil {
		return err
	}
	if l.file, err = newTally(l.n); err != nil {
		return err
	}
	if l.tally, err = openTally(l.file); err != nil {
		return err
	}
	queue := fmt.Sprint("bench_", time.Now().UnixNano())
	env := []string{
		"BENCH_URL=" + s.url, "BENCH_QUEUE=" + queue, "BENCH_TALLY=" + l.file,
		"MAGNE_CONTROL_SOCKET=" + filepath.Join(v.dir, queue),
	}
	l.run.Command, l.run.Copies = c.command(l.trial), 1
	if c.single {
		l.run.Copies = l.processes()
	}
	for range l.run.Copies {
		cmd, err := v.command(ctx, l.run.Command, env)
		if err != nil {
			return err
		}
		l.commands = append(l.commands, cmd)
	}
	l.run.Build, l.run.Machine, l.run.Broker, l.run.Versions = v.build, machine(), s.version, v.versions(c)
	if l.feed, err = v.feed(ctx, c, queue, env); err != nil {
		return err
	}
	waiting := l.n
	if l.work.name == report.Start {
		waiting = 1
	}
	if _, err := l.feed.send(ctx, l.work.batch(0, waiting)); err != nil {
		return fmt.Errorf("fill the queue: %w", err)
	}
	if l.light() {
		return nil
	}
	return s.waitIdle(ctx)
}

// clear removes the queue and the tally file that prepare created.
func (l *trialRun) clear(ctx context.Context, v *environment) (err error) {
	switch {
	case l.feed == nil:
	case l.work.sleeps() && l.n > 10_000 && l.target.store.server == serverRabbit && v.url == "":
		// This many out-of-order acks can keep RabbitMQ busy for a minute and slow the next run, so
		// stop the server. The next run starts a new one.
		err = v.stopServer(serverRabbit)
	default:
		err = l.feed.remove(context.WithoutCancel(ctx))
	}
	if l.tally != nil {
		err = errors.Join(err, l.tally.close())
	}
	return errors.Join(err, os.RemoveAll(l.file))
}

var errTimeLimit = errors.New("the run reached its time limit")

// measure starts the workers and records the result in l.run. Reaching the time limit counts as a
// result, not an error, provided that at least one task finished.
func (l *trialRun) measure(ctx context.Context, begun func()) error {
	ctx, cancel := context.WithTimeoutCause(ctx, l.bound, errTimeLimit)
	defer cancel()
	l.launched = time.Now()
	l.run.At = l.launched.UTC().Truncate(time.Second)
	sent, err := l.launch(ctx)
	if err == nil {
		err = l.watch(ctx, begun)
	}
	l.run.Done = l.tally.done()
	late := errors.Is(context.Cause(ctx), errTimeLimit)
	l.workers.kill()
	switch {
	case err == nil:
		evaluate(&l.run, l.tally.times(), sent, l.launched.UnixNano())
	case late && l.run.Done == 0:
		return fmt.Errorf("no task was done in %v: %w", l.bound, l.workers.check())
	case late:
		l.run.Seconds, l.run.Done, err = l.bound.Seconds(), min(l.run.Done, l.n-1), nil
	}
	return err
}

func (l *trialRun) launch(ctx context.Context) (sent []int64, err error) {
	for _, cmd := range l.commands {
		if err := l.workers.start(cmd); err != nil {
			return nil, err
		}
	}
	if l.work.name == report.Start {
		return l.sendSingly(ctx)
	}
	return nil, nil
}

const pollEvery = 20 * time.Millisecond

// sendSingly waits until the target is idle, then sends jobs one at a time and returns their send
// times. The intervals are uneven so that they cannot synchronize with a target that polls.
func (l *trialRun) sendSingly(ctx context.Context) (sent []int64, err error) {
	for l.tally.at(0) == 0 && err == nil {
		err = errors.Join(pause(ctx, pollEvery), l.workers.check())
	}
	if err == nil {
		err = waitIdle(ctx, l.workers.cpu)
	}
	sent = make([]int64, l.n)
	for i, u := 1, draws(l.n); i < l.n && err == nil; i++ {
		sent[i], err = l.feed.send(ctx, l.work.batch(i, 1))
		err = errors.Join(err, pause(ctx, time.Duration((5+10*u[i])*float64(time.Millisecond))))
	}
	return sent, err
}

// watch blocks until all tasks are done, and records CPU time and memory. For short tasks it excludes
// the CPU time of the first tenth as warm-up, unless the run is too fast for polling to catch that
// point.
func (l *trialRun) watch(ctx context.Context, begun func()) (err error) {
	var before time.Duration
	warm, sampleEvery := 0, 15 // sample memory every 15 polls; it is expensive, as the kernel walks all pages
	if l.work.sleeps() {
		sampleEvery = 100
	}
	for poll := 1; err == nil; poll++ {
		done := l.tally.done()
		if done == l.n {
			after, err := l.workers.cpu()
			l.run.CPUMicros = float64((after - before).Microseconds()) / float64(l.n-warm)
			return errors.Join(err, l.sampleMemory())
		}
		if done > 0 {
			begun()
		}
		if warm == 0 && !l.work.sleeps() && done >= l.n/10 && done <= l.n/2 {
			before, err = l.workers.cpu()
			warm = min(l.tally.done(), l.n-1)
		} else if poll%sampleEvery == 0 {
			err = l.sampleMemory()
		}
		err = errors.Join(err, pause(ctx, pollEvery), l.workers.check())
	}
	return err
}

func (l *trialRun) sampleMemory() error {
	pss, err := l.workers.pss()
	l.run.PSSMiB = max(l.run.PSSMiB, float64(pss)/(1<<20))
	return err
}

// evaluate computes the run's duration, throughput or latency from the tasks' completion times. sent
// holds the send times and is used only for latency. The first tenth of the tasks is warm-up and does
// not count towards throughput or latency.
func evaluate(r *report.Run, done, sent []int64, launched int64) {
	warm, last := len(done)/10, slices.Max(done)
	r.Seconds = time.Duration(last - launched).Seconds()
	switch r.Work {
	case report.Sleep, report.Processes:
	case report.Start:
		var waits []float64
		for i := warm; i < len(done); i++ {
			waits = append(waits, milliseconds(time.Duration(done[i]-sent[i])))
		}
		slices.Sort(waits)
		r.MedianMS, r.P95MS = waits[len(waits)/2], waits[len(waits)*95/100]
	default:
		slices.Sort(done)
		r.TasksPerS = float64(len(done)-warm) / time.Duration(last-done[warm-1]).Seconds()
	}
}
