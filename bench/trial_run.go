package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/bench/internal/report"
	"github.com/magne-actors/magne-actors/bench/internal/tally"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// trialRun is a trial in progress, with its queue, worker processes and tally of completion times.
type trialRun struct {
	*trial

	run       report.Run
	tally     *tally.Tally
	feed      feed
	child     *childFeed   // the feed, if it is a child process
	closeFeed func() error // may be called more than once
	address   string       // where the broker listens, with serverInProcess
	collector *collector   // nil unless the target exports spans
	commands  []*exec.Cmd
	workers   processGroup
	busyLoop  processGroup
	servers   []*server // the broker and the database
	cleanups  []func() error
	began     time.Time // when the workers were started, or after warmUp, when the first timed job was due
	warm      usedCPU   // at the end of the warm-up

	// control runs a magne-actors command against the worker. It is set only for fillPaused.
	control func(ctx context.Context, args string) error
}

// usedCPU is the CPU time that had been used when a number of tasks were done.
type usedCPU struct {
	done             int
	workers, servers time.Duration // servers leaves out an external broker
}

// runTrial prepares a trial, measures it and removes what it has created.
func (v *environment) runTrial(ctx context.Context, t *trial) (report.Run, error) {
	if t.work.measuresServerMemory() {
		if err := v.stopGrownServers(t.target); err != nil {
			return t.record(), err
		}
	}
	l := &trialRun{trial: t, run: t.record()}
	err := l.prepare(ctx, v)
	if err == nil && t.work.name == report.BusyCore {
		err = l.keepCoreBusy()
	}
	if err == nil {
		err = l.measure(ctx)
	}
	if err == nil && !l.run.Finished() {
		fmt.Fprintln(v.log, l.workers[0].check()) // the worker's output may explain the timeout
	}
	for _, cleanup := range slices.Backward(l.cleanups) {
		err = errors.Join(err, cleanup())
	}
	return l.run, err
}

// keepCoreBusy runs an endless loop until the trial or the benchmark ends. Like an unrelated program, the loop has
// its own Unix session, because Linux may divide CPU time equally among sessions.
func (l *trialRun) keepCoreBusy() error {
	l.cleanups = append(l.cleanups, func() error {
		defer l.busyLoop.kill()
		return l.busyLoop.check() // the result is invalid if the loop has ended early
	})
	return l.busyLoop.start(exec.Command("setsid", "sh", "-c", "while kill -0 $PPID; do :; done"))
}

// prepare does the untimed setup: it starts the server, builds the commands and fills the queue.
func (l *trialRun) prepare(ctx context.Context, v *environment) error {
	c := l.target
	queue := fmt.Sprint("bench_", time.Now().UnixNano())
	s, err := v.server(ctx, c.store.server)
	if err != nil {
		return err
	}
	s.loaded = !l.work.measuresServerMemory()
	l.servers = append(l.servers, s)
	env, err := l.variables(ctx, v, s.url, queue)
	if err != nil {
		return err
	}
	if l.work.waitsForIO() && c.store.server == serverInProcess {
		if _, err := v.program(ctx, "magne-actors"); err != nil { // build it before the time limit starts
			return err
		}
		l.control = func(ctx context.Context, args string) error { return v.run(ctx, "magne-actors "+args, env) }
	}
	if err := l.prepareWorkers(ctx, v, env); err != nil {
		return err
	}
	l.run.Build = v.build
	l.run.Machine = machine()
	l.run.Broker = s.version
	l.run.Versions = v.versions(c)
	if err := l.openFeed(ctx, v, s, queue, env); err != nil {
		return err
	}
	if err := l.fill(ctx); err != nil {
		return fmt.Errorf("fill the queue: %w", err)
	}
	if l.work.warmsUp() {
		return nil // warmUp waits for the servers
	}
	return s.waitIdle(ctx)
}

// prepareWorkers builds the commands of the workers. Only they go through the proxies of the workload Distant.
func (l *trialRun) prepareWorkers(ctx context.Context, v *environment, env []string) (err error) {
	if l.work.name == report.Distant {
		proxies, stop := context.WithCancel(ctx)
		l.cleanups = append(l.cleanups, func() error { stop(); return nil })
		if env, err = distantVariables(proxies, env); err != nil {
			return err
		}
	}
	l.run.Command = l.target.command(l.trial)
	l.run.Copies = 1
	if l.target.single {
		l.run.Copies = l.processes()
	}
	for range l.run.Copies {
		cmd, err := v.command(ctx, l.run.Command, env)
		if err != nil {
			return err
		}
		l.commands = append(l.commands, cmd)
	}
	return nil
}

// fill sends the jobs that are queued in advance. It closes the feed if no more jobs follow, because
// a child process that shares pages with the worker would lower the worker's PSS.
func (l *trialRun) fill(ctx context.Context) (err error) {
	l.closeFeed = sync.OnceValue(func() error { return l.feed.close(context.WithoutCancel(ctx)) })
	l.cleanups = append(l.cleanups, l.closeFeed)
	if n := l.queued(); n > 0 {
		err = l.feed.send(ctx, l.work.batch(0, n))
	}
	if err = errors.Join(err, l.feed.flush(ctx)); err != nil || l.queued() < l.n {
		return err
	}
	return l.closeFeed()
}

// queued returns how many jobs are in the queue when the workers start.
func (l *trialRun) queued() int {
	switch {
	case l.work.name == report.Send || l.target.live || l.target.store.server == serverInProcess:
		return 0
	case l.work.warmsUp():
		return l.n / 10
	}
	return l.n
}

// variables creates the tally and the other things that the target's programs use, and returns the
// environment variables that name them.
func (l *trialRun) variables(ctx context.Context, v *environment, url, queue string) ([]string, error) {
	file, err := tally.Create(l.n)
	l.cleanups = append(l.cleanups, func() error { return os.RemoveAll(file) })
	if err == nil {
		l.tally, err = tally.Open(file)
	}
	if err != nil {
		return nil, err
	}
	l.cleanups = append(l.cleanups, l.tally.Close)
	env := []string{
		"BENCH_URL=" + url, "BENCH_QUEUE=" + queue, "BENCH_TALLY=" + file, "BENCH_N=" + strconv.Itoa(l.n),
		"BENCH_WORK=" + l.work.name, "MAGNE_CONTROL_SOCKET=" + filepath.Join(v.dir, queue),
	}
	if l.work.name == report.Oneshot {
		task, err := v.program(ctx, "oneshot")
		if err != nil {
			return nil, err
		}
		env = append(env, "BENCH_TASK="+task)
	}
	if l.target.store.server == serverInProcess && !l.target.store.inWorker {
		port, err := testenv.FreePort()
		l.address = fmt.Sprint("127.0.0.1:", port)
		return append(env, "MAGNE_BROKER_EMBEDDED_LISTEN="+l.address), err
	}
	switch l.target.uses {
	case usesCollector:
		if l.collector, err = startCollector(); err != nil {
			return nil, err
		}
		l.cleanups = append(l.cleanups, l.collector.Close)
		env = append(env, "OTEL_EXPORTER_OTLP_ENDPOINT="+l.collector.url)
	case usesSQLite:
		url := "sqlite:" + filepath.Join(v.dir, queue+".db")
		env = append(env, "BENCH_STORE="+url, "MAGNE_STORE_URL="+url)
	case serverPostgres:
		s, err := v.server(ctx, serverPostgres)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(l.servers, s) {
			l.servers = append(l.servers, s)
		}
		if err := psql(ctx, s.url, "CREATE DATABASE "+queue); err != nil {
			return nil, err
		}
		l.cleanups = append(l.cleanups, func() error { return psql(context.WithoutCancel(ctx), s.url, "DROP DATABASE "+queue+" WITH (FORCE)") })
		url := s.url + "&dbname=" + queue
		env = append(env, "BENCH_STORE="+url)
		if l.target.store.inWorker {
			env = append(env, "MAGNE_STORE_URL="+url)
		}
	}
	return env, nil
}

// openFeed creates the queue and sets l.feed.
func (l *trialRun) openFeed(ctx context.Context, v *environment, s *server, queue string, env []string) error {
	st := l.target.store
	l.cleanups = append(l.cleanups, func() error { return l.removeQueue(context.WithoutCancel(ctx), v, s, queue, env) })
	if st.queue != nil {
		if err := s.fixture.declare(st.queue(queue)); err != nil {
			return err
		}
	}
	if st.inWorker {
		child, err := newChildFeed(l.commands[0])
		l.feed = workerFeed{child}
		return err
	}
	if l.work.timed() && st.client == "" {
		st.client = st.timedClient
	}
	if st.client == "" {
		p, err := newPublisher(ctx, s.url, st.queue(queue), st.codec)
		l.feed = amqpFeed{p, st.ids}
		return err
	}
	cmd, err := v.command(ctx, st.client+" feed", env)
	if err == nil {
		l.child, err = startChildFeed(cmd)
		l.feed = l.child
	}
	return err
}

func (l *trialRun) removeQueue(ctx context.Context, v *environment, s *server, queue string, env []string) error {
	switch st := l.target.store; {
	case st.server == serverInProcess:
		return os.RemoveAll(filepath.Join(v.dir, "apps", "magne-data"))
	case st.server == serverRedisFsync: // the next run must not pay for rewriting this run's log
		return v.stopServer(st.server)
	case st.queue == nil:
		return v.run(ctx, st.client+" remove", env)
	case l.work.sleeps() && l.n > 10_000 && l.target.Against != "" && v.url == "":
		// This many out-of-order acks on one channel can keep RabbitMQ busy for a minute and slow the
		// next run, so stop the server. The next run starts a new one.
		return v.stopServer(st.server)
	default:
		return s.fixture.removeQueue(st.queue(queue))
	}
}

var errTimeLimit = errors.New("the run reached its time limit")

// measure starts the workers and records the result in l.run. Reaching the time limit counts as a
// result, not an error, provided that at least one task finished.
func (l *trialRun) measure(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, l.bound, errTimeLimit)
	defer cancel()
	l.warm.servers = l.serversCPU()
	l.began = time.Now()
	l.run.At = l.began.UTC().Truncate(time.Second)
	err := l.launch(ctx)
	if err == nil {
		err = l.watch(ctx)
	}
	l.run.Done = l.tally.Done()
	late := errors.Is(context.Cause(ctx), errTimeLimit)
	if err == nil && l.needsGracefulShutdown() {
		l.workers.stop(ctx)
	}
	l.workers.kill()
	switch {
	case err == nil:
		evaluate(&l.run, l.tally.Times(), l.began.UnixNano())
		if l.collector != nil {
			err = l.collector.check(l.n)
		}
	case late && l.run.Done == 0:
		return fmt.Errorf("no task was done in %v: %w", l.bound, l.workers.check())
	case late:
		l.run.Seconds = l.bound.Seconds()
		l.run.Done = min(l.run.Done, l.n-1)
		err = nil
	}
	return err
}

// needsGracefulShutdown reports whether killing the workers could delay a later run. An instance with
// another job store waits until a killed instance has left the fleet.
func (l *trialRun) needsGracefulShutdown() bool {
	hasStore := l.target.uses == usesSQLite || l.target.uses == serverPostgres
	return hasStore || strings.Contains(l.run.Command, "magne-actors ")
}

func (l *trialRun) launch(ctx context.Context) error {
	for _, cmd := range l.commands {
		if err := l.workers.start(cmd); err != nil {
			return err
		}
	}
	switch {
	case l.work.warmsUp():
		return l.load(ctx)
	case l.control != nil:
		return l.fillPaused(ctx)
	case l.target.live:
		return l.feed.send(ctx, l.work.batch(0, l.n))
	}
	return nil
}

const pollEvery = 20 * time.Millisecond

// watch blocks until all tasks are done, and records CPU time and memory. For short tasks it excludes
// the CPU time of the first tenth as warm-up, unless the run is too fast for polling to catch that
// point.
func (l *trialRun) watch(ctx context.Context) (err error) {
	sampleEvery := 15 // sample memory every 15 polls; it is expensive, as the kernel walks all pages
	if l.work.sleeps() {
		sampleEvery = 100
	}
	for poll := 1; err == nil; poll++ {
		done := l.tally.Done()
		if done == l.n {
			if !l.work.warmsUp() { // load has recorded it otherwise
				err = l.recordCPU()
			}
			return errors.Join(err, l.sampleMemory())
		}
		if l.warm.done == 0 && !l.work.sleeps() && done >= l.n/10 && done <= l.n/2 {
			l.warm, err = l.usedCPU()
		} else if poll%sampleEvery == 0 {
			err = l.sampleMemory()
		}
		err = errors.Join(err, pause(ctx, pollEvery), l.workers.check())
	}
	return err
}

// recordCPU records the CPU time for each job since the warm-up.
func (l *trialRun) recordCPU() error {
	used, err := l.usedCPU()
	tasks := float64(max(l.n-l.warm.done, 1))
	l.run.CPUMicros = float64((used.workers - l.warm.workers).Microseconds()) / tasks
	l.run.ServerMicros = float64(max(used.servers-l.warm.servers, 0).Microseconds()) / tasks
	return err
}

func (l *trialRun) usedCPU() (used usedCPU, err error) {
	used.workers, err = l.workers.cpu()
	used.servers = l.serversCPU()
	used.done = l.tally.Done()
	return used, err
}

func (l *trialRun) serversCPU() (sum time.Duration) {
	for _, s := range l.servers {
		if d, err := s.cpu(); err == nil {
			sum += d
		}
	}
	return sum
}

func (l *trialRun) sampleMemory() error {
	pss, err := l.workers.pss()
	l.run.PSSMiB = max(l.run.PSSMiB, float64(pss)/(1<<20))
	if err != nil || !l.work.measuresServerMemory() {
		return err
	}
	pids := l.workers.pids()
	for _, s := range l.servers {
		bytes, err := s.memory()
		if err != nil {
			return err
		}
		pss += bytes
		pids = append(pids, s.pids()...)
	}
	total := float64(pss) / (1 << 20)
	if total <= l.run.TotalMiB {
		return nil
	}
	anonymous, err := anonymousMemory(pids)
	l.run.TotalMiB = total
	l.run.AnonymousMiB = float64(anonymous) / (1 << 20)
	return err
}

// evaluate computes the run's duration, and its throughput or latency, from the tasks' completion
// times. The first tenth of the tasks is warm-up and does not count towards throughput. For latency,
// the second tenth is warm-up too.
func evaluate(r *report.Run, done []int64, began int64) {
	tenth := len(done) / 10
	last := slices.Max(done)
	r.Seconds = time.Duration(last - began).Seconds()
	switch r.Work {
	case report.Sleep, report.OneSend, report.Wait, report.Call, report.SendOptions, report.BatchOptions, report.Disk, report.Idle:
	case report.IO, report.IODefault, report.Distant, report.BusyCore:
		evaluateIO(r, done)
	case report.Live, report.LiveSingle: // from the first send on, because the sender runs ahead of the workers
		r.TasksPerS = float64(len(done)-tenth) / r.Seconds
	case report.Latency, report.StepLatency:
		var waits []float64
		for i := 2 * tenth; i < len(done); i++ {
			due := float64(i-tenth) * 1000 / r.IntendedPerS
			waits = append(waits, milliseconds(time.Duration(done[i]-began))-due)
		}
		recordTimes(r, waits)
	default:
		slices.Sort(done)
		r.TasksPerS = float64(len(done)-tenth) / time.Duration(last-done[tenth-1]).Seconds()
	}
}

// evaluateIO records the throughput, and the share of their time that the slots spent in the jobs' waits.
// It leaves out the first fifth of the jobs, during which some workers may still be starting, and the
// last tenth, during which the queue becomes empty.
func evaluateIO(r *report.Run, done []int64) {
	sorted := slices.Sorted(slices.Values(done))
	from := sorted[len(done)/5-1]
	to := sorted[len(done)*9/10-1]
	jobs := 0
	var waited time.Duration
	for i, at := range done {
		if at > from && at <= to {
			jobs++
			waited += ioWait(i)
		}
	}
	seconds := time.Duration(to - from).Seconds()
	r.TasksPerS = float64(jobs) / seconds
	r.Utilization = waited.Seconds() / seconds / float64(r.Concurrency)
}

// recordTimes records the mean and the percentiles of times in milliseconds.
func recordTimes(r *report.Run, times []float64) {
	slices.Sort(times)
	sum := 0.0
	for _, t := range times {
		sum += t
	}
	r.MeanMS = sum / float64(len(times))
	r.MedianMS = times[len(times)/2]
	r.P99MS = times[len(times)*99/100]
}
