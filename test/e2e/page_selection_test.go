package e2e_test

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestAConfirmationChangesOnlyWhatItHasShown changes each list while its confirmation is open. One instance shows the
// lists, and another one, which has other pools, gets the confirmations.
func TestAConfirmationChangesOnlyWhatItHasShown(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	_, url := testenv.SharedNode(t).VirtualHost(t)
	top := fmt.Sprintf("store: {url: %q}", testenv.Postgres(t))
	const pool = ": {store: true, workers: 2, shutdown: 100ms, tasks: {nap: {builtin: sleep}, fail: {builtin: fail}, echo: {builtin: echo}}}"
	shows := instance.Start(t, instance.Setup{URL: url, Top: top, Pools: "mail" + pool})
	acts := instance.Start(t, instance.Setup{URL: url, Top: top, Pools: "img" + pool})
	shows.Look(0, "topology", "apply", "--max-delay", "8m", "--timeout", "9m")
	v := visit{browser.Start(t), t, shows, instance.Dial(t, url)}
	v.Open(splitUI(t, shows, acts) + "/ui/fleet")
	v.Sees("Both instances")

	v.changingDeadLetters()
	v.changingRunningJobs()
	v.changingFailedJobs()
	v.jobsThatShareTheirIDs()
	v.changingDelayedJobs()
}

// splitUI returns the address of a proxy that sends views and scans to one instance, and all actions to another.
func splitUI(t *testing.T, shows, acts *instance.App) string {
	proxyTo := func(a *instance.App) http.Handler {
		return &httputil.ReverseProxy{Transport: control.Client{Socket: a.Socket}.Transport(), ErrorLog: log.New(io.Discard, "", 0), Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "http"
			r.Out.URL.Host = "localhost"
		}}
	}
	views, actions := proxyTo(shows), proxyTo(acts)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet || strings.HasSuffix(r.URL.Path, "/read") || strings.HasSuffix(r.URL.Path, "/search") {
			views.ServeHTTP(w, r)
		} else {
			actions.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// confirms opens a view, and posts its form for an action without a browser.
func (v visit) confirms(view, action, want string) string {
	v.t.Helper()
	page := v.request(http.MethodGet, view, "", "")
	return v.request(http.MethodPost, action, browser.Form(v.t, page, `action="`+action+`"`), want)
}

// reload reloads a view of messages, and waits until it has read them.
func (v visit) reload(texts ...string) {
	v.t.Helper()
	v.Reload()
	v.Sees(texts...)
}

// fails sends jobs that fail at once, and waits until the queue mail has that many dead letters in all.
func (v visit) fails(message string, dead int, ids ...string) {
	v.t.Helper()
	for _, id := range ids {
		v.sends(id, "fail", fmt.Sprintf(`%q,"discard"`, message))
	}
	v.queues.Holds(instance.Dead("mail"), dead)
}

// hasDead checks the ids of the dead letters of the pool mail.
func (v visit) hasDead(want ...string) {
	v.t.Helper()
	v.queues.Holds(instance.Dead("mail"), len(want))
	for _, id := range want {
		v.app.Look(0, "dlq", "show", "mail", id)
	}
}

func (v visit) changingDeadLetters() {
	v.queues.Publish("img", amqp091.Publishing{MessageId: "photo", Body: []byte(`{"task":"fail","args":["too large","discard"]}`)})
	v.queues.Holds(instance.Dead("img"), 1)
	v.openView("dead?pool=img")
	v.Sees("Once in fail of img, on another instance")
	v.does("Delete it", "Delete 1 dead letter", "Deleted 1 dead letter.")

	v.fails("HTTP 503", 3, "a", "b", "c")
	v.fails("HTTP 404", 4, "permanent")
	v.openView("dead")
	v.reload("4 dead letters", "3 times in fail")
	v.Click("3\n")
	v.Click("Save to a file")
	v.app.Look(0, "dlq", "drop", "mail", "--id", "c", "--yes")
	v.fails("HTTP 503", 5, "new-1", "new-2")
	v.Click("Save 3 dead letters")
	v.Sees("Saved 2 of 3 dead letters as", "1 had changed or gone in the meantime.")
	testenv.Eventually(v.t, "the file has the two that were shown", func() (bool, any) {
		files, _ := filepath.Glob(filepath.Join(v.Downloads, "*.jsonl"))
		text, err := os.ReadFile(strings.Join(files, ""))
		return strings.Count(string(text), "\n") == 2 && !strings.Contains(string(text), `"new-`), err
	})

	// The address has the group, and the list is only seconds old.
	v.reload("4 times in fail")
	v.Click("Delete all 4")
	v.Sees("fail with “HTTP 503”")
	v.app.Look(0, "dlq", "replay", "mail", "--id", "a") // it fails again
	v.fails("HTTP 503", 6, "new-3")
	v.request(http.MethodPost, "dead/read", "", "") // another visitor
	v.Click("Delete 4 dead letters")
	v.Sees("Deleted 3 of 4 dead letters. 1 had changed or gone in the meantime.")
	v.hasDead("a", "new-3", "permanent")

	v.reload("2 times in fail")
	v.Click("Replay all 2")
	v.app.Look(0, "dlq", "drop", "mail", "--id", "a", "--yes")
	v.fails("HTTP 503", 3, "new-4")
	v.app.Look(0, "pause", "mail")
	v.Click("Replay 2 jobs")
	v.Sees("Replayed 1 of 2 dead letters. 1 had changed or gone in the meantime.")
	v.hasDead("new-4", "permanent")
	v.app.Look(0, "resume", "mail")
	v.hasDead("new-3", "new-4", "permanent")
}

func (v visit) changingRunningJobs() {
	for _, id := range []string{"nap-ends", "nap-stays"} {
		v.sends(id, "nap", "600")
		v.await(id, jobstore.Running)
	}
	v.openView("job?id=nap-st")
	v.Sees("Jobs whose ids start this way", "nap-stays")
	v.does("Cancel job", "Cancel the job", "No known job was affected.")

	v.openView("jobs?state=running")
	v.Eval(`document.querySelector("[name=task]").value = "echo"`) // typed, but not applied
	v.Click("Cancel 2 unfinished jobs")
	v.Sees("Filters: state “running”.")
	v.request(http.MethodPost, "job/cancel", "job=nap-ends", "told to stop")
	v.sends("nap-unseen", "nap", "600")
	v.await("nap-unseen", jobstore.Running)
	v.Click("Cancel 2 jobs")
	v.Sees("Cancelled 1 of 2 jobs. 1 had changed or gone in the meantime.")
	v.await("nap-stays", jobstore.Cancelled)
	v.isRunning("nap-unseen")

	// A job that only starts is still the job that was shown.
	v.app.Look(0, "pause", "mail")
	v.sendAndAwait("nap-starts", jobstore.Waiting, "--record-queued", "nap", "600")
	v.openView("jobs?task=nap")
	v.Click("Cancel 2 unfinished jobs")
	v.app.Look(0, "resume", "mail")
	v.await("nap-starts", jobstore.Running)
	v.Click("Cancel 2 jobs")
	v.Sees("Cancelled 2 jobs.")
	v.queues.Holds(instance.Dead("mail"), 3+4)
	v.app.Look(0, "dlq", "drop", "mail", "--all", "--yes")
}

func (v visit) record(id string) jobstore.Record {
	v.t.Helper()
	r, err := control.Client{Socket: v.app.Socket}.Jobs().Get(v.t.Context(), id)
	if err != nil {
		v.t.Fatal(err)
	}
	return r
}

func (v visit) isRunning(id string) {
	v.t.Helper()
	if r := v.record(id); r.State != jobstore.Running || r.CancelRequested {
		v.t.Errorf("got %+v, want a job that keeps running", r)
	}
}

// changingFailedJobs has more jobs than a page shows, and more than a refresh has keys for.
func (v visit) changingFailedJobs() {
	const n = 210
	var ids []string
	for i := range n {
		ids = append(ids, fmt.Sprint("many-", i))
	}
	v.fails("outage", n, ids...)
	v.openView("jobs?state=failed&prefix=many-")
	v.Click("Replay 210 failed jobs")
	v.Sees("Replay 210 jobs?", "id starts with “many-”")
	failed := v.record("many-7").Updated
	v.app.Look(0, "dlq", "replay", "mail", "--id", "many-7")
	testenv.Eventually(v.t, "the job has failed again", func() (bool, any) {
		r := v.record("many-7")
		return r.State == jobstore.Failed && r.Updated.After(failed), r
	})
	v.fails("outage", n+1, "many-unseen")
	v.app.Look(0, "dlq", "drop", "mail", "--id", "many-8", "--yes")
	v.app.Look(0, "pause", "mail")
	v.Click("Replay 210 jobs")
	v.Sees("Replayed 208 of 210 jobs. 1 had changed or gone in the meantime. 1 has no dead letter to replay.")
	v.hasDead("many-7", "many-unseen")
	v.app.Look(0, "resume", "mail")
	v.queues.Holds(instance.Dead("mail"), n)

	v.openView("dead")
	v.reload("210 dead letters")
	v.Click("Delete all 210")
	v.Sees("Delete 210 dead letters of mail?")
	v.app.Look(0, "dlq", "drop", "mail", "--id", "many-0", "--yes")
	v.fails("outage", n, "late")
	v.Click("Delete 210 dead letters")
	v.Sees("Deleted 209 of 210 dead letters.")
	v.hasDead("late")
}

// jobsThatShareTheirIDs replays ids that have several dead letters. Only the last job of each may run.
func (v visit) jobsThatShareTheirIDs() {
	fail := magne.Job[string]{Name: "missing", Queue: "mail"}
	m, err := magne.Start(v.t.Context(), magne.Options{URL: v.queues.URL}, fail)
	if err != nil {
		v.t.Fatal(err)
	}
	defer m.Stop(v.t.Context())
	dead := 1
	for id, options := range map[string][]magne.Option{"same-corrected": nil, "same-replaced": {magne.Replace()}} {
		for _, arg := range []string{"wrong", "right"} {
			if _, err := fail.Send(v.t.Context(), m, arg, append(options, magne.ID(id))...); err != nil {
				v.t.Fatal(err)
			}
			dead++
			v.queues.Holds(instance.Dead("mail"), dead)
			v.await(id, jobstore.Failed)
		}
	}
	v.app.Look(0, "pause", "mail")
	v.openView("jobs?prefix=same-")
	v.does("Replay 2 failed jobs", "Replay 2 jobs", "Replayed 2 jobs.")
	for _, d := range v.queues.Take("mail", 2) {
		instance.Contains(v.t, string(d.Body), "right")
	}
	v.queues.Holds(instance.Dead("mail"), dead-2)
	v.app.Look(0, "resume", "mail")
}

func (v visit) changingDelayedJobs() {
	minute := time.Now().Add(5 * time.Minute).Truncate(time.Minute)
	later := func(ids ...string) {
		for _, id := range ids {
			v.app.Look(0, "publish", "--record-queued", "--id", id, "--at", minute.Format(time.RFC3339), "echo", id)
		}
	}
	isDelayed := func(want ...string) {
		v.t.Helper()
		list := v.app.Look(0, "delayed", "list")
		for _, id := range []string{"job-1", "job-2", "job-3", "job-4", "job-5"} {
			if got := strings.Contains(list, id); got != slices.Contains(want, id) {
				v.t.Errorf("got %s, want only %v", list, want)
			}
		}
	}
	later("job-1")
	v.openView("delayed")
	v.Sees("1 delayed job", "job-1")
	v.Click("Delete")
	v.app.Look(0, "delayed", "reschedule", "job-1", "--in", "8m")
	later("job-2")
	v.request(http.MethodPost, "delayed/read", "", "") // another visitor
	v.Click("Delete 1 job sent for later")
	v.Sees("Deleted 0 of 1 job sent for later. 1 had changed or gone in the meantime.")
	isDelayed("job-1", "job-2")

	later("job-3")
	v.reload("3 delayed jobs")
	v.Click("Start all 2 now")
	v.app.Look(0, "delayed", "cancel", "job-2")
	later("job-4")
	v.Click("Start 2 jobs")
	v.Sees("Started 1 of 2 jobs sent for later. 1 had changed or gone in the meantime.")
	v.await("job-3", jobstore.Done)
	isDelayed("job-1", "job-4")

	v.reload("2 delayed jobs")
	v.Click("Change time")
	later("job-5")
	v.Eval(`document.querySelector("[name=at]").stepUp(2)`)
	v.Click("Reschedule 1 job")
	v.Sees("Rescheduled 1 job sent for later.")
	for id, want := range map[string]time.Time{"job-4": minute.Add(2 * time.Minute), "job-5": minute} {
		if got := v.record(id); got.Due.Sub(want).Abs() > time.Minute {
			v.t.Errorf("got %+v, want the due time %v", got, want)
		}
	}
}
