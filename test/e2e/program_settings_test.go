package e2e_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// withSettings gives the program's Jobs priorities and a body limit.
func withSettings(source sourceProgram) sourceProgram {
	source.text = strings.NewReplacer(
		`Jobs(queue="work")`, `Jobs(queue="work", priorities=5, max_body=2 << 20)`,
		`Jobs({ queue: 'work' })`, `Jobs({ queue: 'work', priorities: 5, maxBody: 2 << 20 })`,
	).Replace(source.text)
	return source
}

// configure replaces the project's magne.yaml.
func (p *project) configure(text string) {
	p.t.Helper()
	if err := os.WriteFile(filepath.Join(p.Dir, "magne.yaml"), []byte("version: 1\n"+text+"\n"), 0o600); err != nil {
		p.t.Fatal(err)
	}
}

// statusUntil returns the output of `status --strict` once it has the exit status and contains a text.
func (p *project) statusUntil(code int, text string) (output string) {
	p.t.Helper()
	testenv.Eventually(p.t, "status says "+text, func() (bool, any) {
		r := instance.CommandIn(p.t, p.Dir, p.env, nil, "status", "--strict")
		output = r.Stdout
		return r.Code == code && strings.Contains(output, text), r
	})
	return output
}

// runFile starts an instance for the project's magne.yaml, and waits until its worker runs.
func (p *project) runFile() {
	p.t.Helper()
	p.Process = instance.Spawn(p.t, p.Dir, p.env, nil, "run")
	p.Says(`"msg":"consuming","pool":"work"`)
	p.Says("control socket open")
}

func TestAPoolWithAProgramHasTheSettingsOfItsCode(t *testing.T) {
	t.Parallel()
	eachProgram(t, func(t *testing.T, source sourceProgram) {
		p := newProject(t, withSettings(source))
		p.configure("pools: {work: {program: '" + source.argument + "'}}")
		for range 2 { // the queue is new, and then it exists
			p.runFile()
			p.statusUntil(0, "HEALTHY")
			instance.Contains(t, p.command(0, "topology", "plan", "--verbose"), "x-max-priority=5", " 0 differ")
			instance.Contains(t, p.command(2, "publish", "--priority", "6", "flaky"), "5")
			instance.Contains(t, p.command(0, "publish", "--wait", "--priority", "5", "flaky"), "hello")
			instance.Contains(t, p.command(0, "reload"), "nothing differs")
			p.command(0, "doctor")
			p.Stop()
		}
		if err := os.Remove(filepath.Join(p.Dir, "magne.yaml")); err != nil {
			t.Fatal(err)
		}
		p.run(source.argument) // it declares the same queue
		p.statusUntil(0, "HEALTHY")
		p.Stop()
	})
}

// countingProgram notes each time that it is loaded.
const countingProgram = `
import os
from magne_actors import Jobs, Worker
with open("loads", "a") as file:
    file.write("x")
worker = Worker(jobs=Jobs(queue="work", priorities=int(os.environ.get("PRIORITIES", 0)), max_body=2 << 20))

@worker.task
def size(text):
    return len(text)

@worker.task
def note(whom="all"):
    print("noted", whom)

worker.schedule(note, cron="0 3 29 2 *", timezone="Asia/Tokyo", args=["trial accounts"])
`

func (p *project) hasLoaded(times int) {
	p.t.Helper()
	if text, _ := os.ReadFile(filepath.Join(p.Dir, "loads")); len(text) != times {
		p.t.Errorf("the program was loaded %d times, want %d", len(text), times)
	}
}

func TestAProgramIsLoadedSeparatelyOnlyForANewQueue(t *testing.T) {
	t.Parallel()
	p := newProject(t, sourceProgram{file: "tasks.py", text: countingProgram}, pathWithPika(t), "MAGNE_POOLS_WORK_WORKERS=1")
	p.configure("pools: {work: {program: 'tasks:worker'}}")
	p.command(0, "check")
	p.hasLoaded(0)
	p.runFile()
	p.hasLoaded(2)
	p.Stop()

	p.env = append(p.env, "PRIORITIES=5")
	p.runFile()
	p.Says("the queue exists with fewer priorities")
	p.statusUntil(0, "HEALTHY")
	p.command(0, "reload")
	p.command(0, "doctor")
	p.hasLoaded(3)

	p.configure("pools: {work: {program: 'tasks:worker'}, urgent: {program: 'tasks:worker'}}")
	p.command(0, "reload")
	p.hasLoaded(5)
	p.command(0, "publish", "--queue", "urgent", "--priority", "5", "--wait", "size", "abc")
	p.Stop()
}

func TestTopologyGivesEachNewQueueThePrioritiesOfItsPool(t *testing.T) {
	t.Parallel()
	p := newProject(t, sourceProgram{file: "tasks.py", text: countingProgram}, pathWithPika(t), "MAGNE_POOLS_WORK_WORKERS=1")
	p.configure("pools: {work: {program: 'tasks:worker'}}")
	p.runFile()
	pool := func(declare, priorities string) string {
		return "{program: 'tasks:worker', declare: " + declare + ", process: {env: {PRIORITIES: '" + priorities + "'}}}"
	}
	p.configure("pools: {work: {program: 'tasks:worker'}, a: " + pool("create", "3") + ", b: " + pool("passive", "4") + ", c: " + pool("passive", "4") + "}")
	p.command(0, "topology", "apply", "--delays=false")
	p.hasLoaded(4) // twice for run, and once for each environment
	instance.Contains(t, p.command(0, "topology", "plan", "--verbose", "--delays=false"),
		"key=a x-max-priority=3", "key=b x-max-priority=4", "key=c x-max-priority=4", "0 to create")
	p.hasLoaded(4)
	p.Stop()
}

func TestASignalEndsTheSeparateLoadAndCreatesNoQueue(t *testing.T) {
	t.Parallel()
	const hangs = "\nif os.path.exists('hang'):\n    os.rename('hang', 'hanging')\n    import signal; signal.pause()\n"
	p := newProject(t, sourceProgram{file: "tasks.py", text: countingProgram + hangs}, pathWithPika(t), "PRIORITIES=5")
	p.configure("pools: {work: {program: 'tasks:worker', start_timeout: 1h}}")
	if err := os.WriteFile(filepath.Join(p.Dir, "hang"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	p.Process = instance.Spawn(t, p.Dir, p.env, nil, "run")
	testenv.Eventually(t, "the program hangs", func() (bool, any) {
		_, err := os.Stat(filepath.Join(p.Dir, "hanging"))
		return err == nil, err
	})
	p.Stop()

	p.runFile()
	p.command(0, "publish", "--priority", "5", "--wait", "size", "abc")
	p.Stop()
}

func TestAKeyOverridesTheBodyLimitOfTheCode(t *testing.T) {
	t.Parallel()
	p := newProject(t, sourceProgram{file: "tasks.py", text: countingProgram}, pathWithPika(t))
	call := func() string {
		output, _ := p.program(python, "-c", "from tasks import *; print(worker.jobs.call(size, 'x' * 1_500_000))").CombinedOutput()
		return string(output)
	}
	p.configure("pools: {work: {program: 'tasks:worker'}}")
	p.runFile()
	instance.Contains(t, call(), "1500000")
	p.configure("pools: {work: {program: 'tasks:worker', max_body: 1100KiB}}")
	p.command(0, "reload")
	instance.Contains(t, call(), "max_body")
	p.Stop()
}

func TestAnEntryForAScheduleKeepsTheArgumentsOfTheCode(t *testing.T) {
	t.Parallel()
	p := newProject(t, sourceProgram{file: "tasks.py", text: countingProgram}, pathWithPika(t))
	p.configure("pools: {work: {program: 'tasks:worker'}}\nschedules: {note: {cron: '0 4 29 2 *'}}")
	p.runFile()
	p.shows("Asia/Tokyo", "schedule", "list")
	instance.Contains(t, p.command(0, "schedule", "preview", "note", "-o", "json"), "T04:00:00+09:00")
	p.command(0, "schedule", "trigger", "note")
	p.Says("noted trial accounts")
	p.configure("pools: {work: {program: 'tasks:worker'}}\nschedules: {note: {priority: 9}}")
	instance.Contains(t, p.command(1, "reload"), "does not fit the schedule in the code", "priority 9")
	instance.Contains(t, p.command(0, "schedule", "list"), "active", "0 4 29 2 *")
	p.configure("pools: {work: {program: 'tasks:worker'}}\nschedules: {note: {every: 1s, args: []}}")
	p.command(0, "reload")
	p.Says("noted all")
	p.Stop()
}

func TestTheOutboxVariableAppliesBesideAFile(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "python3")
	for _, top := range []string{"processes: 1", "processes: 2"} {
		t.Run(top, func(t *testing.T) {
			p := newProject(t, sourceProgram{file: "tasks.py", text: pythonProgram}, "MAGNE_OUTBOX_URL=sqlite:app.db")
			p.configure(top + "\npools: {work: {program: 'tasks:worker'}}\n")
			script := "import sqlite3, sys; from tasks import *; db = sqlite3.connect('app.db'); db.executescript(sys.argv[1]); jobs.within(db).options(id='boxed').send(flaky); db.commit()"
			if output, err := p.program(python, "-c", script, p.command(0, "outbox", "schema")).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, output)
			}
			instance.Contains(t, p.command(0, "outbox", "list"), "default: 1 row")
			p.runFile()
			instance.Contains(t, p.command(0, "job", "wait", "boxed"), "hello")
			p.env = append(p.env, "MAGNE_OUTBOX_URL=") // the commands ask the instance
			p.statusUntil(0, "HEALTHY")
			instance.Contains(t, p.command(0, "outbox", "list"), "default: ")
			instance.Contains(t, p.command(0, "doctor", "--verbose"), "the outbox default")
			p.Stop()
		})
	}
}

func TestABurstEmptiesTheOutboxOfTheCodeAndLoadsItOnce(t *testing.T) {
	t.Parallel()
	const likeDjango = "\nworker._settings['outbox_urls'] = {'default': 'sqlite:' + os.path.abspath('app.db')}\n"
	p := newProject(t, sourceProgram{file: "tasks.py", text: countingProgram + likeDjango}, pathWithPika(t), "MAGNE_POOLS_WORK_WORKERS=1")
	p.configure("pools: {work: {program: 'tasks:worker', priorities: 1}}")
	script := "import sqlite3, sys; from tasks import *; db = sqlite3.connect('app.db'); db.executescript(sys.argv[1]); worker.jobs.within(db).send(note, 'boxed'); db.commit()"
	if output, err := p.program(python, "-c", script, p.command(0, "outbox", "schema", "sqlite")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	instance.Contains(t, instance.CommandIn(t, p.Dir, p.env, nil, "run", "--burst").Want(t, 0).Stderr, "noted boxed")
	p.hasLoaded(2) // by the script and the worker
}

func TestPublishUsesTheQueueOfATaskThatAnotherInstanceConsumes(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "python3")
	p := newProject(t, sourceProgram{file: "tasks.py", text: pythonProgram + pythonAddition})
	p.configure("pools: {work: {program: 'tasks:worker', send_to: [mail]}}")
	p.run()
	queues := instance.Dial(t, "amqp://guest:guest@"+p.Listen+"/")
	if _, err := queues.Channel().QueueDeclare("mail", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	p.command(0, "publish", "mail")
	queues.Holds("mail", 1)
	instance.Contains(t, p.command(0, "publish", "--wait", "flaky"), "hello")
}
