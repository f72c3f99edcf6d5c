package main

import (
	"context"
	"errors"
	"slices"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/bench/internal/report"
)

// load warms up the running workers with a tenth of the jobs, and sends the others as the workload
// demands. It returns when all are done.
func (l *trialRun) load(ctx context.Context) error {
	first := l.n / 10
	if err := l.warmUp(ctx, first); err != nil {
		return err
	}
	send := l.sendAtRate
	switch {
	case l.work.timed():
		send = l.timeEach
	case l.work.live():
		send = l.sendAtFullSpeed
	case l.work.name == report.Disk:
		send = l.countWrites
	case l.work.name == report.Idle:
		send = l.countWakeUps
	}
	l.began = time.Now()
	if err := send(ctx, first); err != nil {
		return err
	}
	if err := l.awaitDone(ctx, l.n); err != nil {
		return err
	}
	// PostgreSQL's processes for the sender's connections end with the feed, so read their CPU time first.
	if err := l.recordCPU(); err != nil {
		return err
	}
	return l.closeFeed() // before memory is sampled; see fill
}

// warmUp blocks until the first n jobs are done, and the workers and the servers are idle.
func (l *trialRun) warmUp(ctx context.Context, n int) (err error) {
	if l.target.store.server == serverInProcess { // the jobs could not be queued in advance
		if err := l.awaitQueue(ctx); err != nil {
			return err
		}
		if err := errors.Join(l.feed.send(ctx, l.work.batch(0, n)), l.feed.flush(ctx)); err != nil {
			return err
		}
	}
	if err := l.awaitDone(ctx, n); err != nil {
		return err
	}
	return waitIdle(ctx, func() (time.Duration, error) {
		l.warm, err = l.usedCPU()
		// Allow twice the usual idle load, because a worker that polls also keeps its server busy.
		return (l.warm.workers + l.warm.servers) / 2, err
	})
}

// fillPaused queues all jobs while the pool is paused. A broker inside the worker's program cannot be
// filled before that program starts.
func (l *trialRun) fillPaused(ctx context.Context) error {
	if err := l.awaitQueue(ctx); err != nil {
		return err
	}
	for { // the control socket may open later than the queue
		failure := l.control(ctx, "pause work")
		if failure == nil {
			break
		}
		if err := errors.Join(pause(ctx, pollEvery), l.workers.check()); err != nil {
			return errors.Join(failure, err)
		}
	}
	if err := errors.Join(l.feed.send(ctx, l.work.batch(0, l.n)), l.feed.flush(ctx), l.closeFeed()); err != nil {
		return err
	}
	return l.control(ctx, "resume work")
}

// awaitQueue blocks until `magne-actors run` has started its broker and declared its queue.
func (l *trialRun) awaitQueue(ctx context.Context) (err error) {
	if l.target.store.inWorker { // it reads the first batch only when it is ready
		return nil
	}
	for err == nil && !l.queueExists(ctx) {
		err = errors.Join(pause(ctx, pollEvery), l.workers.check())
	}
	return err
}

func (l *trialRun) queueExists(ctx context.Context) bool {
	f, err := newFixture(ctx, "amqp://guest:guest@"+l.address+"/")
	if err != nil {
		return false
	}
	err = f.with(func(ch *amqp091.Channel) error {
		_, err := ch.QueueDeclarePassive("work", true, false, false, false, nil)
		return err
	})
	return errors.Join(err, f.close()) == nil
}

// awaitDone blocks until at least n jobs are done.
func (l *trialRun) awaitDone(ctx context.Context, n int) (err error) {
	for l.run.Done < n && err == nil {
		l.run.Done = l.tally.Done() // kept, because counting reads the whole tally
		if l.run.Done < n {
			err = errors.Join(pause(ctx, pollEvery), l.workers.check())
		}
	}
	return err
}

// sendAtRate sends jobs at the workload's rate, whether or not the workers keep up: each millisecond,
// all that have become due.
func (l *trialRun) sendAtRate(ctx context.Context, first int) (err error) {
	for next := first; next < l.n && err == nil; {
		if due := min(l.n, first+1+int(time.Since(l.began).Seconds()*l.work.rate())); due > next {
			next, err = due, l.feed.send(ctx, l.work.batch(next, due-next))
		} else {
			err = pause(ctx, time.Millisecond)
		}
	}
	if err == nil {
		err = l.feed.flush(ctx)
	}
	l.run.OfferedPerS = float64(l.n-first) / time.Since(l.began).Seconds()
	return err
}

// sendAtFullSpeed sends jobs as fast as the server accepts them. It pauses while a fifth of the jobs
// are waiting, because a fast sender would otherwise finish early and leave a full queue.
func (l *trialRun) sendAtFullSpeed(ctx context.Context, first int) error {
	size := 100
	if l.target.store.bulk && l.work.name != report.LiveSingle {
		size = 500
	}
	backlog := max(l.n/5, maxPending*size)
	for next := first; next < l.n; next += size {
		if err := l.awaitDone(ctx, next-backlog); err != nil {
			return err
		}
		if err := l.feed.send(ctx, l.work.batch(next, min(size, l.n-next))); err != nil {
			return err
		}
	}
	err := l.feed.flush(ctx)
	l.run.OfferedPerS = float64(l.n-first) / time.Since(l.began).Seconds()
	return err
}

// timeEach has the client time one operation after another. The second tenth of the jobs warms up
// that operation.
func (l *trialRun) timeEach(ctx context.Context, first int) error {
	b := l.work.batch(first, l.n-first)
	b.Timed = l.work.name
	sender := l.child.processes()
	before, err := sender.cpu()
	if err != nil {
		return err
	}
	times, err := l.child.timeEach(ctx, b)
	if err != nil {
		return err
	}
	recordTimes(&l.run, times[first:])
	after, err := sender.cpu()
	l.run.SenderMicros = float64((after - before).Microseconds()) / float64(len(times))
	return err
}

// withServers returns the processes of the workers and of all servers but RabbitMQ.
func (l *trialRun) withServers() processGroup {
	all := slices.Clone(l.workers)
	for _, s := range l.servers {
		all = append(all, s.processes...)
	}
	return all
}

// countWrites sends jobs at the workload's rate, and records the bytes written for each. The sender
// counts too, because Huey's writes to the database itself.
func (l *trialRun) countWrites(ctx context.Context, first int) error {
	all := append(l.withServers(), l.child.processes()...)
	before, err := all.written()
	if err != nil {
		return err
	}
	if err := l.sendAtRate(ctx, first); err != nil {
		return err
	}
	// The outcome of the last job is written after its task has returned.
	if err := errors.Join(l.awaitDone(ctx, l.n), waitIdle(ctx, all.cpu)); err != nil {
		return err
	}
	after, err := all.written()
	l.run.WrittenKB = float64(after-before) / 1000 / float64(l.n-first)
	return err
}

// countWakeUps records the context switches while no job is sent. It then sends the remaining jobs,
// which shows that the workers were still waiting for them.
func (l *trialRun) countWakeUps(ctx context.Context, first int) error {
	all := l.withServers()
	if err := pause(ctx, min(l.idle/2, 10*time.Second)); err != nil { // let the timers of the start and of the first job expire
		return err
	}
	before, err := all.contextSwitches()
	if err = errors.Join(err, pause(ctx, l.idle)); err != nil {
		return err
	}
	after, err := all.contextSwitches()
	l.run.WakeUpsPerS = float64(after-before) / l.idle.Seconds()
	return errors.Join(err, l.feed.send(ctx, l.work.batch(first, l.n-first)), l.feed.flush(ctx))
}
