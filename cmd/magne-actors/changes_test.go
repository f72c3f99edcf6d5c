package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/rabbitmq/amqp091-go"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/supervisor"
)

// withoutChanges lists the commands that change nothing in a running instance, its job store or its broker.
// It also has those that run until they are stopped. Every other command needs a row in changes.
var withoutChanges = []string{
	"run", "celery", "dramatiq", "broker", "ui", "top", "worker example",
	"init", "man", "backup", "broker fsck", "spool drop", // these change only files
	"check", "doctor", "diff", "schema", "version", "completion", "worker check", "broker hash-password", "broker status",
	"status", "why", "tree", "ps", "tasks", "logs", "events", "inspect",
	"topology", "topology plan", "topology show", "topology permissions", "topology policy", "worker", "throttle", "throttle holds",
	"job", "job status", "job wait", "job list", "job schema", "schedule", "schedule list", "schedule preview",
	"delayed", "delayed list", "delayed show", "dlq", "dlq list", "dlq show", "dlq groups",
	"queue", "queue list", "queue show", "queue peek", "spool", "spool status", "outbox", "outbox list", "outbox schema",
}

// change is a command line that changes something.
type change struct {
	line    string
	prepare func(*scene)
	done    func(*scene) bool // reports whether all of the request was done
}

var changes = []change{
	{"pause work", after(), paused},
	{"pause work --all", after(), paused},
	{"pause work --all --keep --reason move", after(), prints("why work", `"move"`)},
	{"resume work", queuedJobs, ran(jobCount)},
	{"resume work --all", after("pause work --all --keep", "publish hook 1"), ran(1)},
	{"scale work 2", after(), hasSecondWorker},
	{"scale work 2 --all", after(), hasSecondWorker},
	{"limit work high=77", after(), func(s *scene) bool { return instance.Number(s.node("router:work").High) == 77 }},
	{"reload", func(s *scene) { s.app.Rewrite("workers: 1", "workers: 2") }, hasSecondWorker},
	{"stop", after(), prints("status", "no such file")},
	{"restart own/1", workerProcess, hasNewProcess},
	{"worker restart own", workerProcess, hasNewProcess},
	{"worker kill own/1", workerProcess, hasNewProcess},
	{"worker signal own/1 KILL", workerProcess, hasNewProcess},
	{"cancel j0", runningJob, hasState("cancelled")},
	{"cancel j0 --all", queuedJobs, hasState("cancelled")},
	{"job cancel j0", runningJob, hasState("cancelled")},
	{"job signal j0 approved", queuedJobs, prints("job status j0", "approved")},
	{"throttle reset api", usedQuota, ran(2)},
	{"throttle hold task:hook acme --for 1h", limitWithKeys, prints("throttle holds", "acme")},
	{"throttle release task:hook acme", heldKey, prints("throttle holds", "no key is held")},
	{"schedule trigger tick", after(), ran(1)},
	{"schedule pause tick", after(), prints("schedule list -o json", `"state": "paused"`)},
	{"schedule resume tick", after("schedule pause tick"), prints("schedule list -o json", `"state": "active"`)},
	{"schedule pause acme", storedSchedule, prints("schedule list acme -o json", `"state": "paused"`)},
	{"schedule delete acme", storedSchedule, prints("schedule list acme -o json", "[]")},
	{"publish hook 1", after(), ran(1)},
	{"publish hook 1 --wait=5s", after(), ran(1)},
	{"spool flush --spool-dir spool", spooledJob, ran(1)},
	{"migrate old", oldDirectory, ran(1)},
	{"topology apply", func(s *scene) { s.addPool("tasks: {hello: {builtin: echo}}") }, prints("topology plan", "\n0 to create")},
	{"queue declare own --type quorum", after(), prints("queue show own -o json", `"ready": 0`)},
	{"queue purge work --yes", queuedJobs, noJobWaits},
	{"queue delete work --yes", queuedJobs, noJobWaits},
	{"delayed cancel j0 --yes", delayedJob, both(hasState("cancelled"), prints("delayed list -o json", "[]"))},
	{"delayed reschedule j0 --in 1s --yes", delayedJob, ran(1)},
	{"dlq replay work --reason cancelled", deadLetters, ran(jobCount)},
	{"dlq drop work --all --yes", deadLetters, hasDeadLetters(0)},
	{"dlq edit work j0", deadLetters, prints("dlq show work j0", "after0")},
	{"dlq export work file", deadLetters, isExported},
	{"dlq import file", exportedLetters, hasDeadLetters(jobCount)},
}

const jobCount = 3

func after(lines ...string) func(*scene) { return func(s *scene) { s.do(lines...) } }

func queuedJobs(s *scene) {
	s.do("pause work")
	for i := range jobCount {
		s.sendRecorded(i)
	}
}

func delayedJob(s *scene) { s.sendRecorded(0, magne.In(time.Hour)) }

func storedSchedule(s *scene) {
	p, err := publisher.New(publisher.Options{Dialer: amqp.Dialer{URL: s.queues.URL}})
	s.check(err)
	defer p.Close(s.Context())
	_, err = magne.Job[string]{Name: "hook", Queue: "work"}.SetSchedule(s.Context(), p, magne.Schedule{Name: "acme", Cron: "@yearly"}, "")
	s.check(err)
}

func (s *scene) sendRecorded(i int, options ...magne.Option) {
	p, err := publisher.New(publisher.Options{Dialer: amqp.Dialer{URL: s.queues.URL}})
	s.check(err)
	defer p.Close(s.Context())
	s.sendRecordedThrough(p, fmt.Sprint("j", i), fmt.Sprint("before", i), options...)
}

// sendRecordedThrough repeats the send if the job has no record, for which a send waits only 2 s.
func (s *scene) sendRecordedThrough(p *publisher.Publisher, id, argument string, options ...magne.Option) {
	job := magne.Job[string]{Name: "hook", Queue: "work", RecordQueued: true}
	s.await("the job has a record", func(*scene) bool {
		_, err := job.Send(s.Context(), p, argument, append(options, magne.ID(id))...)
		s.check(err)
		record, err := magne.Status(s.Context(), p, id)
		return err == nil && record.State == "waiting"
	})
}

func runningJob(s *scene) {
	s.endpoint.Hold()
	s.do("publish hook 1 --id j0")
	s.endpoint.HasBegun(s, 1)
}

func deadLetters(s *scene) {
	for i := range jobCount {
		s.do(fmt.Sprint("job cancel j", i))
		body := fmt.Appendf(nil, `{"task":"hook","id":"j%[1]d","args":["before%[1]d"]}`, i)
		s.queues.Publish("work", amqp091.Publishing{MessageId: fmt.Sprint("j", i), Type: "hook", Body: body}) // publish would refuse the id
	}
	s.app.Settled("work", jobCount)
}

func exportedLetters(s *scene) {
	deadLetters(s)
	s.do("dlq export work file", "dlq drop work --all --yes")
}

func (s *scene) addPool(settings string) {
	s.app.Rewrite("pools:\n", "pools:\n  own: {retry: {delay: memory}, "+settings+"}\n")
}

func workerProcess(s *scene) {
	s.addPool(fmt.Sprintf("mode: process, workers: 1, process: {command: [%q, worker, example]}", instance.Program(s)))
	s.do("reload")
	s.app.Healthy()
	s.noted = fmt.Sprint(s.app.PIDs())
}

func usedQuota(s *scene) {
	s.addPool("throttle: api, tasks: {limited: {http: {url: " + s.endpoint.URL + "}}}")
	s.do("reload")
	s.app.Healthy()
	s.do("publish limited 1", "publish limited 2")
	s.endpoint.HasDone(s, 1)
}

func limitWithKeys(s *scene) {
	s.app.Rewrite("throttles: {", "throttles: {'task:hook': {running: 1, per: 'arg:0'}, ")
	s.do("reload")
}

func heldKey(s *scene) {
	limitWithKeys(s)
	s.do("throttle hold task:hook acme --for 1h")
}

func spooledJob(s *scene) {
	stopped := instance.StartBroker(s)
	stopped.Stop()
	s.do("publish hook 1 --spool --spool-dir spool --queue work --url " + stopped.URL)
}

func oldDirectory(s *scene) {
	old := instance.Start(s, instance.Setup{Top: "store: {}", Pools: "work: {store: true, tasks: {hook: {builtin: echo}}}"})
	old.PublishTo("work", 1, "hook", "0")
	old.Settled("work", 1)
	old.Look(0, "pause", "work")
	old.PublishTo("work", 1, "hook", "1")
	old.Stop()
	s.check(os.Rename(old.Data(), filepath.Join(s.app.Dir, "old")))
}

// node returns an empty node if there is none with the id.
func (s *scene) node(id string) *supervisor.Node {
	root, _ := s.app.Tree()
	if n := instance.Find(root, id); n != nil {
		return n
	}
	return &supervisor.Node{}
}

func prints(line, text string) func(*scene) bool {
	return func(s *scene) bool { return s.prints(line, text) }
}

func both(a, b func(*scene) bool) func(*scene) bool {
	return func(s *scene) bool { return a(s) && b(s) }
}

func hasState(state string) func(*scene) bool {
	return prints("job status j0 -o json", `"state": "`+state+`"`)
}

func ran(jobs int) func(*scene) bool {
	return func(s *scene) bool { return len(s.endpoint.DoneRuns()) == jobs }
}

// hasDeadLetters accepts duplicates, which a repeated import may make.
func hasDeadLetters(n int) func(*scene) bool {
	return func(s *scene) bool { return min(s.queues.Ready(instance.Dead("work")), jobCount) == n }
}

func paused(s *scene) bool { return s.prints("why work", "resume work") }

func hasSecondWorker(s *scene) bool { return s.node("work/2").ID != "" }

func hasNewProcess(s *scene) bool {
	pids := s.app.PIDs()
	return len(pids) == 1 && fmt.Sprint(pids) != s.noted
}

func noJobWaits(s *scene) bool {
	return !s.prints("queue peek work", "before") && s.prints("job list --state waiting -o json", "[]")
}

func isExported(s *scene) bool {
	text, _ := os.ReadFile(filepath.Join(s.app.Dir, "file"))
	return strings.Contains(string(text), `"j0"`) && strings.Contains(string(text), `"j1"`) && strings.Contains(string(text), `"j2"`)
}
