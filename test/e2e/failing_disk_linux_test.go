package e2e_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

const (
	echoPool     = "work: {tasks: {hello: {builtin: echo}}}"
	firstSegment = "0000000001.seg"
)

func urlOfEmbedded(a *instance.App) string { return "amqp://guest:guest@" + a.Listen + "/" }

// failWrites makes every write to a file fail, and publishes a job to the queue "kept".
func failWrites(t *testing.T, p *instance.Process, url string) {
	t.Helper()
	limit := instance.Prepare(t.TempDir(), "prlimit", "--fsize=0", "--pid", strconv.Itoa(p.Cmd.Process.Pid))
	if out, err := limit.CombinedOutput(); err != nil {
		t.Fatalf("prlimit: %v: %s", err, out)
	}
	instance.Spawn(t, t.TempDir(), nil, nil, "publish", "--url", url, "--queue", "kept", "hello")
}

func expectExitAtAFailedWrite(t *testing.T, p *instance.Process, url string) {
	t.Helper()
	failWrites(t, p, url)
	if code := p.Wait(); code != 70 {
		t.Errorf("got exit status %d, want 70", code)
	}
	instance.Contains(t, p.Stderr.String(), "only a restart recovers the embedded broker", firstSegment, "file too large", "check the disk")
}

func TestAFailedWriteEndsTheInstance(t *testing.T) {
	t.Parallel()
	for _, processes := range []int{1, 2} {
		t.Run(fmt.Sprint("processes=", processes), func(t *testing.T) {
			t.Parallel()
			s := instance.Setup{Pools: echoPool, Top: fmt.Sprint("processes: ", processes)}
			a := instance.Start(t, s)
			a.Look(0, "queue", "declare", "kept")
			instance.Command(t, nil, "publish", "--url", urlOfEmbedded(a), "--queue", "kept", "-n", "7", "hello").Want(t, 0)
			expectExitAtAFailedWrite(t, a.Process, urlOfEmbedded(a))
			a.Again(t, s)
			a.Healthy()
			instance.Contains(t, a.Look(0, "queue", "purge", "--yes", "kept"), "7 messages gone")
		})
	}
}

func TestAJobWhoseChildCannotBeStoredDoesNotDelayTheExit(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "python3")
	const program = `
import os, time
from magne_actors import Worker, current
worker = Worker()

@worker.task
def parent():
    print("began")
    while not os.path.exists("go"):
        time.sleep(0.02)
    current().send("parent")
    print("ended")

worker.run()
`
	p := newProject(t, sourceProgram{file: "tasks.py", text: program}, "MAGNE_SHUTDOWN=1h")
	p.run("tasks.py")
	p.command(0, "queue", "declare", "kept")
	p.command(0, "publish", "parent")
	p.Says("began")
	failWrites(t, p.Process, "amqp://guest:guest@"+p.Listen+"/")
	p.Says("only a restart recovers the embedded broker")
	if err := os.WriteFile(filepath.Join(p.Dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if code := p.Wait(); code != 70 {
		t.Errorf("got exit status %d, want 70", code)
	}
	p.Says("ended")
}

func TestAFailedWriteEndsTheStandaloneBroker(t *testing.T) {
	t.Parallel()
	b := instance.StartBroker(t)
	instance.Command(t, nil, "queue", "declare", "--url", b.URL, "kept").Want(t, 0)
	expectExitAtAFailedWrite(t, b.Process, b.URL)
}

func TestAnUnreadableJobRaisesAWarningAndHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	const later = "later: {tasks: {hello: {builtin: echo}}}"
	s := instance.Setup{Pools: echoPool + "\n" + later}
	a := instance.Start(t, s)
	a.Rewrite(later, "# no pool")
	a.Look(0, "reload")
	instance.Command(t, nil, "publish", "--url", urlOfEmbedded(a), "--queue", "later", "hello", `"marker"`).Want(t, 0)
	instance.Command(t, nil, "publish", "--url", urlOfEmbedded(a), "--queue", "later", "-n", "3", "hello").Want(t, 0)
	a.Stop() // after the start, the bodies are only on disk
	a.Again(t, s)
	a.Healthy()
	overwrite(t, filepath.Join(a.Data(), firstSegment), "marker", "MARKER")
	a.Rewrite("# no pool", later)
	a.Look(0, "reload")
	a.Settled("later", 3)
	a.Until("a warning names the queue", func(root *supervisor.Node, _ int) bool {
		return strings.Contains(fmt.Sprint(supervisor.Warnings(root)), "cannot read 1 message of the queue later")
	})
	instance.Contains(t, a.Look(1, "status", "--strict"), "broker fsck --repair")
	instance.Contains(t, a.Look(1, "doctor"), "cannot read 1 message of the queue later")
	instance.Contains(t, a.Look(1, "broker", "status"), "1 message of later")

	overwrite(t, filepath.Join(a.Data(), firstSegment), "MARKER", "marker")
	a.Settled("later", 4)
	a.Look(0, "broker", "status")
}

// overwrite replaces the first occurrence of old in a file that is in use.
func overwrite(t *testing.T, path, old, with string) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte(with), int64(bytes.Index(data, []byte(old)))); err != nil {
		t.Fatal(err)
	}
}
