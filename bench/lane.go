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

// lane is a trial with its queue, its tally and its processes.
type lane struct {
	*trial

	run      report.Run
	file     string // of the tally
	tally    tally
	feed     feed
	commands []*exec.Cmd
	workers  family
	launched time.Time
}

// race makes the trials of a heat, and calls ended for each, one call at a time. All queues are
// full before the first contender starts, and each starts when the one before has done a task:
// so no two are busy with starting at once.
func (v *venue) race(ctx context.Context, heat []*trial, ended func(*trial, report.Run, error)) {
	var lanes []*lane
	for _, t := range heat {
		if ctx.Err() != nil {
			break
		}
		l := &lane{trial: t, run: t.record()}
		l.run.SideBySide = len(heat) > 1
		if err := l.prepare(ctx, v); err != nil {
			ended(t, l.run, errors.Join(err, l.clear(ctx, v)))
			continue
		}
		lanes = append(lanes, l)
	}
	var running sync.WaitGroup
	var turn sync.Mutex
	for _, l := range lanes {
		begun, begin := context.WithCancel(ctx)
		// Goroutines: one for each lane, until its tasks are done or its bound is reached.
		running.Go(func() {
			defer begin()
			err := l.measure(ctx, begin)
			turn.Lock()
			defer turn.Unlock()
			ended(l.trial, l.run, err)
			if err == nil && !l.run.Finished() {
				fmt.Fprintln(v.log, l.workers[0].check()) // what it has said may tell why
			}
		})
		<-begun.Done()
	}
	running.Wait()
	for _, l := range lanes {
		if err := l.clear(ctx, v); err != nil {
			ended(l.trial, l.run, err)
		}
	}
}

// prepare does all that is not measured.
func (l *lane) prepare(ctx context.Context, v *venue) error {
	c := l.contender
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
	return s.calm(ctx)
}

// clear removes what prepare has made.
func (l *lane) clear(ctx context.Context, v *venue) (err error) {
	switch {
	case l.feed == nil:
	case l.work.sleeps() && l.n > 10_000 && l.contender.store.server == serverRabbit && v.url == "":
		// So many acks out of order can keep RabbitMQ busy for a minute, at the next one's cost.
		err = v.dismiss(serverRabbit)
	default:
		err = l.feed.remove(context.WithoutCancel(ctx))
	}
	if l.tally != nil {
		err = errors.Join(err, l.tally.close())
	}
	return errors.Join(err, os.RemoveAll(l.file))
}

var errBound = errors.New("the bound of the run is reached")

// measure fills in the run. To reach the bound is a result, and no error, if a task was done.
func (l *lane) measure(ctx context.Context, begun func()) error {
	ctx, cancel := context.WithTimeoutCause(ctx, l.bound, errBound)
	defer cancel()
	l.launched = time.Now()
	l.run.At = l.launched.UTC().Truncate(time.Second)
	sent, err := l.launch(ctx)
	if err == nil {
		err = l.watch(ctx, begun)
	}
	l.run.Done = l.tally.done()
	late := errors.Is(context.Cause(ctx), errBound)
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

func (l *lane) launch(ctx context.Context) (sent []int64, err error) {
	for _, cmd := range l.commands {
		if err := l.workers.start(cmd); err != nil {
			return nil, err
		}
	}
	if l.work.name == report.Start {
		return l.drip(ctx)
	}
	return nil, nil
}

const pollEvery = 20 * time.Millisecond

// drip waits until the contender is idle and sends single tasks, at uneven intervals so as not to
// fall in step with one that polls. It returns when each was sent.
func (l *lane) drip(ctx context.Context) (sent []int64, err error) {
	for l.tally.at(0) == 0 && err == nil {
		err = errors.Join(pause(ctx, pollEvery), l.workers.check())
	}
	if err == nil {
		err = calm(ctx, l.workers.cpu)
	}
	sent = make([]int64, l.n)
	for i, u := 1, draws(l.n); i < l.n && err == nil; i++ {
		sent[i], err = l.feed.send(ctx, l.work.batch(i, 1))
		err = errors.Join(err, pause(ctx, time.Duration((5+10*u[i])*float64(time.Millisecond))))
	}
	return sent, err
}

// watch blocks until all tasks are done, and notes CPU and memory. The CPU of short tasks counts
// from when a tenth of them is done, unless the run is too short to catch that.
func (l *lane) watch(ctx context.Context, begun func()) (err error) {
	var before time.Duration
	warm, weighEvery := 0, 15 // polls; the kernel walks over all pages for it
	if l.work.sleeps() {
		weighEvery = 100
	}
	for poll := 1; err == nil; poll++ {
		done := l.tally.done()
		if done == l.n {
			after, err := l.workers.cpu()
			l.run.CPUMicros = float64((after - before).Microseconds()) / float64(l.n-warm)
			return errors.Join(err, l.weigh())
		}
		if done > 0 {
			begun()
		}
		if warm == 0 && !l.work.sleeps() && done >= l.n/10 && done <= l.n/2 {
			before, err = l.workers.cpu()
			warm = min(l.tally.done(), l.n-1)
		} else if poll%weighEvery == 0 {
			err = l.weigh()
		}
		err = errors.Join(err, pause(ctx, pollEvery), l.workers.check())
	}
	return err
}

func (l *lane) weigh() error {
	pss, err := l.workers.pss()
	l.run.PSSMiB = max(l.run.PSSMiB, float64(pss)/(1<<20))
	return err
}

// evaluate makes figures of the times at which the tasks were done, and sent if that was one by
// one. The first tenth of them warms the contender up.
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
