package e2e_test

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

func newSQLiteURL(t *testing.T) string { return "sqlite:" + filepath.Join(t.TempDir(), "jobs.db") }

// TestTheWebUIDoesWhatFlowerDoes finds, reads, revokes and replays the jobs of a Celery application in a browser.
func TestTheWebUIDoesWhatFlowerDoes(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a := runApplicationWith(t, "celery", "testdata", []string{"C_FORCE_ROOT=1"}, "celery", "-A", "celery_records", "-c", "2", "--store", newSQLiteURL(t))
	a.publisher("celery_records.py", "")
	v := visit{Browser: browser.Start(t), t: t, app: a.App}
	for id, state := range map[string]store.State{
		"sum": store.Done, "pickled": store.Done, "payment": store.Failed, "napping": store.Running, "later-1": store.Waiting, "later-2": store.Waiting,
	} {
		v.await(id, state)
	}
	v.openUI()
	v.Click("celery")
	v.Sees("celery/1", "celery/2", "nap", "In the queue")

	v.Click("Jobs")
	v.Sees("Scheduled\n2", "Done\n2", "(2, 3)", "('pick', 'led')", "(<card>,)")
	v.filters("task", "charge", "job-payment")
	v.filters("grep", "pick", "job-pickled")
	v.Click("add")
	v.Sees("Result", "'pickled'")
	v.Click("Jobs")
	v.Click("Failed")
	v.lists("job-payment")
	v.Click("charge")
	v.Sees("Attempt 1", "Attempt 2", "Attempt 3", "KeyError", "Traceback (most recent call last)", "in charge", "Replay job")
	v.lacks("4242-secret")

	v.Click("Jobs")
	v.Click("nap")
	v.does("Cancel job", "Cancel the job", "The job was told to stop.")
	v.await("napping", store.Cancelled)
	v.touch(filepath.Join(a.Dir, "notes"))

	v.Click("Jobs")
	v.filters("prefix", "later", "job-later-1,job-later-2")
	v.does("Cancel 2 unfinished jobs", "Cancel 2 jobs", "Cancelled 2 jobs.", "Cancelled\n2")
	a.publisher("celery_records.py", "revoked\n")
	v.Click("Jobs")
	v.does("Replay 1 failed job", "Replay 1 job", "Replayed 1 job.")
	v.await("payment", store.Done)
	instance.Contains(t, a.Look(0, "job", "list", "--grep", "card"), "payment")
	a.Stop()
}

// filters enters one filter in the Jobs view, and waits for the rows with these ids.
func (v visit) filters(field, text, rows string) {
	v.t.Helper()
	v.Eval(`document.querySelectorAll("#filters input").forEach((input) => { input.value = "" })`)
	v.Eval(`document.querySelector("#filters [name=` + field + `]").focus()`)
	v.Press(text + browser.Enter)
	v.lists(rows)
}

func (v visit) lists(rows string) {
	v.t.Helper()
	testenv.Eventually(v.t, "the list has "+rows, func() (bool, any) {
		got := v.Eval(`[...document.querySelectorAll(".jobs tbody tr")].map((row) => row.id)`)
		return got == rows, got
	})
}

func TestDramatiqJobsHaveRecords(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	if exec.Command(python, "-c", "import dramatiq, pika").Run() != nil {
		t.Skip("Debian has no Dramatiq to install: name a directory that has it in PYTHONPATH")
	}
	a := runApplication(t, "dramatiq", "testdata", "dramatiq", "dramatiq_records", "--embedded", "-p", "2", "-t", "1", "--store", newSQLiteURL(t))
	a.publisher("dramatiq_records.py", "")
	v := visit{t: t, app: a.App}
	for id, state := range map[string]store.State{"sum": store.Done, "payment": store.Failed, "napping": store.Running, "later": store.Waiting} {
		v.await(id, state)
	}
	job := func(args ...string) string {
		return instance.Command(t, nil, append(append([]string{"job"}, args...), "--socket", a.Socket)...).Want(t, 0).Stdout
	}
	instance.Contains(t, job("status", "sum"), `"args":[2,3]`, "[5, ", "Account")
	if status := job("status", "payment"); strings.Count(status, "KeyError") < 3 || !strings.Contains(status, "in charge") {
		t.Errorf("got %s, want two failed attempts and a traceback", status)
	}
	job("cancel", "napping")
	v.await("napping", store.Cancelled)
	a.Stop()
}
