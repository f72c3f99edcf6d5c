package e2e_test

import (
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const adviceProgram = `
import os, time
from magne_actors import Worker

worker = Worker()

@worker.task
def wait():
    time.sleep(1)

@worker.task(queue="limited", max_running=2)
def limited():
    time.sleep(1)

@worker.task(queue="compute")
def compute():
    os.nice(19)  # on a busy machine, it gets almost no CPU time
    end = time.monotonic() + 0.2
    while time.monotonic() < end:
        pass
`

func TestOnlyJobsThatWaitForIOGetAdviceAboutConcurrency(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "python3")
	p := newProject(t, sourceProgram{file: "tasks.py", text: adviceProgram})
	p.run("tasks:worker", "--workers", "2")
	p.Says(`"msg":"consuming","pool":"limited"`)
	p.Says(`"msg":"consuming","pool":"compute"`)
	// The first two pools have their backlog earlier, so they have been measured when the third has its advice.
	for _, task := range []string{"limited", "compute", "wait"} {
		p.command(0, "publish", "-n", "600", task)
	}
	const setting = "Worker(concurrency="
	read := signInAsLogged(t, p.Process)
	testenv.Eventually(t, "advice in the web UI", func() bool { return strings.Contains(read("pool?name=work"), setting) })
	if overview := read(""); strings.Count(overview, "See the advice") != 1 {
		t.Errorf("got %s\nwant a link to the advice for one pool", overview)
	}
	for _, got := range []string{p.command(0, "status"), p.command(0, "why", "work")} {
		if strings.Count(got, setting) != 1 || strings.Contains(got, "Warning (") {
			t.Errorf("got %s\nwant advice for one pool, and no warning", got)
		}
	}
	p.Says(`"msg":"a higher concurrency would help","pool":"work"`)
	if got := p.command(0, "logs"); strings.Count(got, setting) != 1 {
		t.Errorf("got the log %s\nwant the advice once", got)
	}
	p.Kill()
}
