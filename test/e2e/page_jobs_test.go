package e2e_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestPageJobs uses the views of jobs and schedules in a browser, with a Python worker and the job store.
func TestPageJobs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	web := instance.FreeAddress(t)
	setup := instance.Setup{
		Pools: fmt.Sprintf("shop: {store: true, mode: process, workers: 1, retry: {max_attempts: 1}, process: {command: [%q, -B, %q], env: {PYTHONPATH: %q}}}",
			testenv.Program(t, "python3"), testenv.File(t, "test/e2e/testdata/page_worker.py"), testenv.File(t, "sdk/python")),
		Top: `schedules: {yearly: {task: report, cron: "0 0 1 7 *"}}`,
		Env: []string{"TZ=UTC", "MAGNE_CONTROL_WEB_LISTEN=" + web, "MAGNE_CONTROL_READ_TOKEN=" + pageToken},
	}
	a := instance.Start(t, setup)
	v := visit{Browser: browser.Start(t), t: t, app: a}
	ui := v.openUI()
	v.Sees("The pool shop is healthy")
	v.lacks(jobstore.Queue)
	if out := a.Look(0, "status"); strings.Contains(out, jobstore.Queue) || !strings.Contains(out, "shop: ") {
		t.Errorf("status: got %s, want the pool shop without the built-in pool", out)
	}

	v.failedJob()
	v.unfinishedJobs()
	v.schedules()
	v.jobWithSteps()
	v.pausedBuiltInPool()

	signIn := func() {
		v.Open("http://" + web + "/ui/job?id=watched")
		v.Eval(`document.querySelector("[name=token]").focus()`)
		v.Press(pageToken + browser.Enter)
		v.Sees("You have read-only access.")
	}
	signIn()
	v.Sees("magne-actors ui", "Traceback (most recent call last)")
	v.lacks("Replay job")
	v.Click("Schedules")
	v.Sees("yearly")
	v.lacks("Run now")
	for _, action := range []string{"schedule", "job/replay", "job/cancel"} {
		v.Eval(fmt.Sprintf(`void fetch(%q, {method: "POST", body: new URLSearchParams("job=watched&name=yearly&verb=run")})
			.then((r) => document.body.append("%[1]s answers " + r.status))`, action))
		v.Sees(action + " answers 403")
	}

	a.Stop()
	setup.Env = append(setup.Env, "MAGNE_CONTROL_WEB_BODIES=false")
	a.Again(t, setup)
	a.Healthy()
	signIn() // the restart has ended the session
	for view, loaded := range map[string]string{"job?id=watched": "First failed at", "job?id=steps": "cooling-off", "jobs": "watched", "dead?id=watched": "Message 1 of 1"} {
		v.Open("http://" + web + "/ui/" + view)
		v.Sees(loaded)
		v.lacks("Traceback (most", "page_worker.py", "gate-file", "sku-18", "payment-17", "by ada")
	}
	ui.Stop()
}

// TestPageRetries finds the retries of a Python task, cancels one, and starts the others with one action.
func TestPageRetries(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a := instance.Start(t, instance.Setup{
		Pools: fmt.Sprintf("shop: {store: true, mode: process, workers: 1, retry: {initial: 10h, max: 10h}, process: {command: [%q, -B, %q], env: {PYTHONPATH: %q}}}",
			testenv.Program(t, "python3"), testenv.File(t, "test/e2e/testdata/page_worker.py"), testenv.File(t, "sdk/python")),
	})
	v := visit{Browser: browser.Start(t), t: t, app: a}
	stock := filepath.Join(t.TempDir(), "stock")
	ids := []string{"milk", "sku-1", "sku-2", "tea"}
	for _, id := range ids {
		a.Look(0, "publish", "--id", id, "reserve", strconv.Quote(id), strconv.Quote(stock))
		v.prints("in reserve", "job", "status", id) // a job also waits while it is postponed
	}
	a.Empty("shop")
	ui := v.openUI()
	v.openView("job?id=tea")
	v.Sees("Retrying.", "Traceback (most recent call last)", "in reserve")

	v.openView("jobs?state=retrying")
	v.Sees("Retrying\n4", "Cancel 4 retrying jobs")
	testenv.Eventually(t, "the filter suggests the task", func() (bool, any) {
		names := v.Eval(`[...document.querySelector("[name=task]").list.options].map((option) => option.value)`)
		return names == "reserve", names
	})
	v.filters("grep", `"tea", "/`, "job-tea")
	v.openView("jobs?state=retrying&grep=KeyError:+'milk'")
	v.does("Cancel 1 retrying job", "Cancel 1 job", "Cancelled 1 job.")

	v.touch(stock)
	v.openView("jobs?state=retrying")
	v.Click("Start them early")
	v.does("Start all 3 retries", "Start 3 retries", "Started 3 retries.")
	for _, id := range ids[1:] {
		v.await(id, jobstore.Done)
	}
	ui.Stop()
}

func TestPageDoesNotCancelSnoozedJobsAsRetries(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a := instance.Start(t, instance.Setup{
		Pools: fmt.Sprintf("shop: {store: true, mode: process, workers: 1, retry: {initial: 10h, max: 10h}, process: {command: [%q, -B, %q], env: {PYTHONPATH: %q}}}",
			testenv.Program(t, "python3"), testenv.File(t, "test/e2e/testdata/page_worker.py"), testenv.File(t, "sdk/python")),
	})
	v := visit{t: t, app: a}
	v.sendAndAwait("snoozed", jobstore.Waiting, "poll")
	v.sendAndAwait("retried", jobstore.Waiting, "recover")
	v.sendAndAwait("recovered", jobstore.Waiting, "recover")
	a.Settled("shop", 3)
	a.Look(0, "delayed", "reschedule", "recovered", "--in", "0s")
	v.prints("not ready", "job", "list", "--id", "recovered", "-o", "json")

	v.request(http.MethodGet, "jobs?state=scheduled", "", "Cancel 2 scheduled jobs")
	v.request(http.MethodGet, "job?id=recovered", "", "Why it runs later")
	v.confirms("jobs?state=retrying", "jobs/cancel", "Cancelled 1 job.")
	v.await("retried", jobstore.Cancelled)
}

// openUI starts `magne-actors ui`, and opens the address that it prints.
func (v visit) openUI() *instance.Process {
	ui := instance.Spawn(v.t, v.app.Dir, nil, nil, "ui", "--print")
	v.Open(printedLink(v.t, ui))
	return ui
}

// lacks checks the whole document, including its hidden parts.
func (v visit) lacks(texts ...string) {
	v.t.Helper()
	for _, text := range texts {
		if page := v.Eval("document.documentElement.outerHTML"); strings.Contains(page, text) {
			v.t.Errorf("got %q, want none, in: %s", text, page)
		}
	}
}

// sendAndAwait publishes a job, and waits until its record has the state.
func (v visit) sendAndAwait(id string, state jobstore.State, task ...string) {
	v.t.Helper()
	v.app.Look(0, append([]string{"publish", "--id", id}, task...)...)
	v.await(id, state)
}

func (v visit) await(id string, state jobstore.State) {
	v.t.Helper()
	testenv.Eventually(v.t, fmt.Sprint(id, " is ", state), func() (bool, any) {
		r, err := control.Client{Socket: v.app.Socket}.Jobs().Get(v.t.Context(), id)
		return r.State == state, fmt.Sprint(r, err)
	})
}

func (v visit) touch(file string) {
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		v.t.Fatal(err)
	}
}

func (v visit) failedJob() {
	stock := filepath.Join(v.t.TempDir(), "stock")
	v.sendAndAwait("order-1", jobstore.Done, "report")
	v.sendAndAwait("order-2", jobstore.Failed, "reserve", `"sku-18"`, strconv.Quote(stock), strconv.Quote(markup))
	v.Click("Jobs")
	v.Sees("Done\n1", "Failed\n1", `reserve "sku-18", `, "KeyError: 'sku-18'")
	v.wants(`/^[\d.]+ m?s$/.test(document.querySelector("#job-order-1 .figure").innerText.trim())`, "true")
	v.Click("Failed")
	testenv.Eventually(v.t, "only the failed job is listed", func() (bool, any) {
		rows := v.Eval(`[...document.querySelectorAll(".jobs tbody tr")].map((row) => row.id)`)
		return rows == "job-order-2", rows
	})
	v.Click("reserve")
	v.Sees("Traceback (most recent call last)", "in reserve", "<script>alert(2)</script>")
	v.wants(`document.querySelectorAll("main img, main script").length`, "0")
	v.touch(stock)
	v.does("Replay job", "Replay the job", "The job is back in its queue.", "Done.", "Result")
	v.lacks("Replay job", "Copy: Traceback")
}

func (v visit) unfinishedJobs() {
	gate := filepath.Join(v.t.TempDir(), "gate-file")
	v.sendAndAwait("running", jobstore.Running, "export", strconv.Quote(gate))
	v.sendAndAwait("waiting", jobstore.Waiting, "poll")
	v.Click("Jobs")
	v.Sees("40% page 4", "continues in")
	for task, id := range map[string]string{"export": "running", "poll": "waiting"} {
		v.Click(task)
		v.does("Cancel job", "Cancel the job")
		v.await(id, jobstore.Cancelled)
		v.glance()
		v.Sees("Cancelled.")
		v.Click("All jobs")
	}

	// The traceback appears without a reload if the job fails while its view is open.
	v.sendAndAwait("watched", jobstore.Running, "export", strconv.Quote(gate))
	v.Eval(`document.querySelector("[type=search]").focus()`)
	v.Press("watched" + browser.Enter)
	v.Sees("Running.", "Cancel job")
	v.touch(gate)
	v.Sees("ValueError: the gate is open", "Traceback (most recent call last)", "Replay job")
}

func (v visit) schedules() {
	v.Click("Schedules")
	v.Sees("1 schedule", "yearly", "Active.", "0 0 1 7 *", "never")
	v.Click("Pause")
	v.Press(browser.Tab + "<b>audit" + browser.Enter)
	v.Sees("The schedule is paused.", "“<b>audit”")
	instance.Contains(v.t, v.app.Look(0, "schedule", "list"), "paused")
	v.does("Run now", "Send the job", "Sent the job ")
	v.does("Resume", "Resume the schedule", "The schedule is resumed.", "Active.")
	v.Click("report")
	v.Sees("Done\n2", "yearly")
}

func (v visit) jobWithSteps() {
	const signal = "<img src=x>approved"
	v.sendAndAwait("steps", jobstore.Waiting, "order", strconv.Quote(signal))
	v.Click("Jobs")
	v.Click("order")
	v.Sees("Suspended. It waits for the signal "+signal+", until", `"payment-17"`, "cooling-off", "Times out in")
	v.wants(`document.querySelectorAll("main img").length`, "0")
	v.app.Look(0, "job", "signal", "steps", signal, `"by ada"`)
	v.Sees("It waits for the jobs of parcels", "Received", `"by ada"`, "1 of 2 jobs ended")
	v.Click("1 of 2 jobs ended")
	v.Sees("Done\n1", "steps/parcels/1", "steps/parcels/2")
	v.Click("Pools")
	v.Click("shop")
	v.Sees("Waiting for a signal or jobs")
	v.Click("Jobs")
	v.Click("order")
	v.does("Cancel job", "Cancel the job", "Cancelled.", "Not finished")
}

func (v visit) pausedBuiltInPool() {
	v.app.Look(0, "pause", jobstore.Queue)
	v.Click("Pools")
	v.Sees(jobstore.Queue, "Paused.")
	instance.Contains(v.t, v.app.Look(0, "status"), jobstore.Queue+": Paused.")
	v.app.Look(0, "resume", jobstore.Queue)
}
