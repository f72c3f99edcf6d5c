package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// bareProject returns a project without a configuration, whose python3 has only the standard library.
func bareProject(t *testing.T) *project {
	p := newProject(t, sourceProgram{file: "notes.txt"})
	bin := t.TempDir()
	script := fmt.Sprintf("#!/bin/sh\nexec %q -S \"$@\"\n", testenv.Program(t, "/usr/bin/python3"))
	if err := os.WriteFile(filepath.Join(bin, "python3"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	p.env = append(p.env, "PYTHONPATH=", "PATH="+bin)
	return p
}

func TestThePythonAppOfInitRunsWithNothingInstalled(t *testing.T) {
	t.Parallel()
	p := bareProject(t)
	instance.Contains(t, p.command(0, "init", "--python"), "wrote magne.yaml, magne_actors, tasks.py")
	p.run()
	p.command(0, "publish", "--wait", "hello", "world")
	p.Says("hello, world")
	p.Stop()

	// An app in another folder cannot import the copy of this one.
	instance.Contains(t, p.command(0, "init", "--python", "second"), "second/magne_actors")
}

const singleFileWorker = `
from magne_worker import Discard, Worker, current

worker = Worker()

@worker.task
def refuse():
    raise Discard("not today")

@worker.task(durable=True)
def order(n):
    doubled = current().step("double", lambda: 2 * n)
    current().sleep("pause", 0.01)
    return f"{current().job_id} has {doubled}"

if __name__ == "__main__":
    worker.run()
`

func TestASingleFileThatWasCopiedEarlierStillRuns(t *testing.T) {
	t.Parallel()
	const commit = "4ffb53d9" // 0.11.0, the last release whose init has copied the file
	single, err := instance.Prepare(testenv.File(t, "."), testenv.Program(t, "git"), "show", commit+":sdk/python/magne_worker.py").Output()
	if err != nil {
		t.Skipf("this clone lacks the commit %s; `git fetch --unshallow` gets it", commit)
	}
	p := bareProject(t)
	p.appendTo("magne_worker.py", string(single))
	p.appendTo("worker.py", singleFileWorker)
	p.appendTo("magne.yaml", "version: 1\npools: {work: {program: worker.py}}\n")
	p.run()
	instance.Contains(t, p.command(0, "publish", "--wait", "--id", "one", "order", "21"), "one has 42")
	instance.Contains(t, p.command(4, "publish", "--wait", "refuse"), "not today")
	p.Stop()
}
