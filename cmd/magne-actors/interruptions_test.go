package main

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/rabbitmq/amqp091-go"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// interruption is a command line whose connections are cut. The pool is paused, so that jobs stay in its queue.
type interruption struct {
	line    string // ID stands for the id of the run's first job
	jobs    int
	begin   func(*cutScene)     // before the first run
	prepare func(*cutScene)     // before each run
	done    func(*cutScene) int // for how many jobs the request has been carried out
	inCI    string              // a pattern for the cuts that are not extended tests
}

// The slowest commands come first.
var interruptions = []interruption{
	{line: "queue purge work --yes", jobs: jobCount, prepare: recordedJobs, done: purged},
	{line: "queue purge --yes work", jobs: jobCount, begin: busyPool, prepare: prefetchedJobs, done: withState(store.Cancelled)},
	{line: "delayed cancel --all --yes", jobs: jobCount, prepare: delayedJobs, done: notDelayed},
	{line: "delayed reschedule --all --in 0s --yes", jobs: jobCount, prepare: delayedJobs, done: arrived},
	{line: "delayed reschedule ID --in 3h --yes", jobs: 1, prepare: onlyDelayedJobs, done: postponed},
	{line: "delayed list", jobs: jobCount, prepare: onlyDelayedJobs, done: printed},
	{line: "dlq replay work --all", jobs: jobCount, prepare: newDeadLetters, done: arrived},
	{line: "dlq drop work --all --yes", jobs: jobCount, prepare: newDeadLetters, done: droppedLetters},
	{line: "dlq export work ID", jobs: jobCount, prepare: newDeadLetters, done: exported},
	{line: "dlq import ID", jobs: jobCount, prepare: exportFile, done: imported},
	{line: "dlq edit work ID", jobs: 1, prepare: newDeadLetters, done: edited},
	{line: "dlq show work", jobs: jobCount, prepare: newDeadLetters, done: printed},
	{line: "publish hook ID --id ID --record-queued", jobs: 1, done: arrived},
	{line: "publish hook ID", jobs: 1, done: arrived},
	{line: "publish hook --from -", jobs: jobCount, done: arrived, inCI: "basic.publish . answered"},
	{line: "publish hook ID --in 200ms", jobs: 1, done: arrived, inCI: `(bind|close) \d+ answered`},
	{line: "publish hook --from - --spool --spool-dir spool", jobs: jobCount, done: arrivedAfterFlush},
	{line: "spool flush --spool-dir spool", jobs: jobCount, prepare: spooledJobs, done: arrived},
	{line: "queue peek work", jobs: jobCount, prepare: recordedJobs, done: printed},
	{line: "topology apply", jobs: 1, prepare: undeclaredPool, done: declared},
	{line: "resume work --all", jobs: 1, prepare: keptPause, done: resumed},
	{line: "schedule trigger tick", jobs: 1, done: triggered},
	{line: "cancel ID --all", jobs: 1, prepare: recordedJobs, done: withState(store.Cancelled)},
	{line: "job cancel ID", jobs: 1, prepare: recordedJobs, done: withState(store.Cancelled), inCI: "POST"},
	{line: "job signal ID approved", jobs: 1, prepare: recordedJobs, done: signalled, inCI: "POST"},
}

func (s *cutScene) argumentLines() (lines []string) {
	for i := range jobCount {
		lines = append(lines, fmt.Sprintf("[%q]\n", s.id(i)))
	}
	return lines
}

func (s *cutScene) sendAllRecorded(options ...magne.Option) {
	for i := range jobCount {
		s.sendRecordedThrough(s.client, s.id(i), s.id(i), options...)
	}
}

func recordedJobs(s *cutScene) { s.sendAllRecorded() }

func delayedJobs(s *cutScene) { s.sendAllRecorded(magne.In(time.Hour)) }

func onlyDelayedJobs(s *cutScene) {
	s.start("delayed cancel --all --yes").Wait()
	delayedJobs(s)
}

// busyPool lets the pool prefetch jobs that it cannot start.
func busyPool(s *cutScene) {
	s.do("resume work", "limit work high=10")
	runningJob(s.scene)
}

func prefetchedJobs(s *cutScene) {
	s.do("resume work") // an interrupted purge leaves the pool paused for a while
	recordedJobs(s)
	s.queues.Holds("work", 0)
}

func newDeadLetters(s *cutScene) {
	dead := instance.Dead("work")
	s.queues.Drain(dead)
	for i := range jobCount {
		s.queues.Publish(dead, amqp091.Publishing{
			MessageId: s.id(i), DeliveryMode: amqp091.Persistent, ContentType: "application/json",
			Headers: amqp091.Table{"x-reason": "timeout", "x-queue": "work"},
			Body:    fmt.Appendf(nil, `{"task":"hook","args":["before-%s"]}`, s.id(i)),
		})
	}
}

func exportFile(s *cutScene) {
	newDeadLetters(s)
	s.do("dlq export work " + s.id(0))
	s.queues.Take(instance.Dead("work"), jobCount)
}

func spooledJobs(s *cutScene) {
	refusing := newCutter(cut{})
	refusing.down = true
	s.cutter.Store(refusing)
	input := strings.NewReader(strings.Join(s.argumentLines(), ""))
	if p := s.startWith(s.env, input, "publish hook --from - --spool --spool-dir spool"); p.Wait() != 0 {
		s.Fatal(outputOf(p))
	}
}

// undeclaredPool gives a pool that is only in the file a new queue.
func undeclaredPool(s *cutScene) {
	if s.noted == "" {
		s.addPool("queue: " + s.id(0) + ", tasks: {hello: {builtin: echo}}")
	} else {
		s.app.Rewrite(s.noted, s.id(0))
	}
	s.noted = s.id(0)
}

func keptPause(s *cutScene) { s.do("pause work --all --keep") }

// jobsIn counts the jobs of the current run that a text names.
func (s *cutScene) jobsIn(text string) (n int) {
	for i := range jobCount {
		if strings.Contains(text, s.id(i)) {
			n++
		}
	}
	return n
}

// collect takes the messages of a queue, and returns the bodies of all that this run has taken.
func (s *cutScene) collect(queue string) string {
	for _, d := range s.queues.Drain(queue) {
		s.arrived += string(d.Body)
	}
	return s.arrived
}

func arrived(s *cutScene) int { return s.jobsIn(s.collect("work")) }

func arrivedAfterFlush(s *cutScene) int {
	s.do("spool flush --spool-dir spool")
	return arrived(s)
}

func imported(s *cutScene) int { return s.jobsIn(s.collect(instance.Dead("work"))) }

func triggered(s *cutScene) int { return min(1, len(s.collect("work"))) }

func printed(s *cutScene) int { return s.jobsIn(s.output) }

func withState(state store.State) func(*cutScene) int {
	return func(s *cutScene) (n int) {
		for i := range jobCount {
			record, err := magne.Status(s.Context(), s.client, s.id(i))
			s.check(err)
			if record.State == state {
				n++
			}
		}
		return n
	}
}

func purged(s *cutScene) int {
	return min(jobCount-s.queues.Ready("work"), withState(store.Cancelled)(s))
}

func notDelayed(s *cutScene) int {
	list := s.start("delayed list")
	if list.Wait() != 0 {
		return -1 // the broker has not yet returned the messages of the interrupted command
	}
	return min(jobCount-s.jobsIn(outputOf(list)), withState(store.Cancelled)(s))
}

func postponed(s *cutScene) int {
	record, err := magne.Status(s.Context(), s.client, s.id(0))
	s.check(err)
	return oneIf(time.Until(record.Due) > 2*time.Hour)
}

func droppedLetters(s *cutScene) int { return jobCount - s.queues.Ready(instance.Dead("work")) }

// keptLetters waits until all dead letters of the run are in their queue, and returns their export.
func (s *cutScene) keptLetters() (text string) {
	testenv.Eventually(s, "no dead letter is lost", func() (bool, any) {
		p := s.start("dlq show work")
		p.Wait()
		text = outputOf(p)
		return s.jobsIn(text) == jobCount, text
	})
	return text
}

func exported(s *cutScene) int {
	s.queues.Returned(instance.Dead("work"), jobCount)
	text, _ := os.ReadFile(s.path(s.id(0)))
	return s.jobsIn(string(text))
}

func edited(s *cutScene) int { return min(1, strings.Count(s.keptLetters(), "after-")) }

func signalled(s *cutScene) int { return oneIf(s.prints("job status "+s.id(0), "approved")) }

func declared(s *cutScene) int { return oneIf(s.prints("topology plan", "\n0 to create")) }

func resumed(s *cutScene) int { return oneIf(!paused(s.scene)) }

func oneIf(done bool) int {
	if done {
		return 1
	}
	return 0
}
