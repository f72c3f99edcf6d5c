package e2e_test

import (
	"os"
	"path/filepath"
	"regexp"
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

func TestSettingsOfTheCodeThatTheFileLacks(t *testing.T) {
	t.Parallel()
	eachProgram(t, func(t *testing.T, source sourceProgram) {
		p := newProject(t, withSettings(source))
		p.run(source.argument)
		p.Says(`"msg":"a schedule sends its jobs to this queue","schedule":"tick","queue":"work"`)
		p.statusUntil(0, "HEALTHY")
		p.Stop()

		const lines = "`priorities: 5` and `max_body: 2097152B` under pools.work"
		p.configure("pools: {work: {program: '" + source.argument + "'}}")
		p.command(0, "check")
		p.Process = instance.Spawn(t, p.Dir, p.env, nil, "run")
		p.Says(lines)
		p.Says("give the pool priorities: 5 ")
		p.Says("control socket open")
		if status := instance.CommandIn(t, p.Dir, p.env, nil, "status").Stdout; !strings.Contains(status, lines) || strings.Contains(status, "declare: existing") {
			t.Errorf("got\n%swant %s, and no advice to use declare: existing", status, lines)
		}
		instance.Contains(t, instance.CommandIn(t, p.Dir, p.env, nil, "topology", "plan").Stdout, "set priorities: 5 in pools.work")

		p.configure("pools: {work: {program: '" + source.argument + "', priorities: 5, max_body: 2097152B}}")
		p.command(0, "reload")
		p.statusUntil(0, "HEALTHY")
		p.Stop()
	})
}

func TestTheOutboxVariableIsReportedUntilTheFileHasIt(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "python3")
	for _, top := range []string{"processes: 1", "processes: 2"} {
		t.Run(top, func(t *testing.T) {
			p := newProject(t, sourceProgram{file: "tasks.py", text: pythonProgram}, "MAGNE_OUTBOX_URL=sqlite:app.db")
			file := top + "\npools: {work: {program: 'tasks:worker'}}\n"
			p.configure(file)
			script := "import sqlite3, sys; from tasks import *; db = sqlite3.connect('app.db'); db.executescript(sys.argv[1]); jobs.within(db).options(id='boxed').send(flaky); db.commit()"
			if output, err := p.program(python, "-c", script, p.command(0, "outbox", "schema", "sqlite")).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, output)
			}
			p.Process = instance.Spawn(t, p.Dir, p.env, nil, "run")
			p.Says(`"kind":"outbox_missing"`)
			status := p.statusUntil(0, "MAGNE_OUTBOX_URL is set") // another instance may relay it
			lines := regexp.MustCompile("`(outboxes: .*?)`").FindAllStringSubmatch(status, -1)
			if len(lines) != 1 {
				t.Fatalf("got\n%swant one line to add", status)
			}

			p.configure(file + lines[0][1])
			p.command(0, "reload")
			instance.Contains(t, p.command(0, "job", "wait", "boxed"), "hello")
			if status := p.statusUntil(0, "HEALTHY"); strings.Contains(status, "outbox_missing") {
				t.Errorf("got a notice after the reload:\n%s", status)
			}
			p.Stop()
		})
	}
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
