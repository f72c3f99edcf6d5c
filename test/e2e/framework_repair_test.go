package e2e_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// brokenApp runs testdata/celery_repair.py or testdata/dramatiq_repair.py.
type brokenApp struct {
	visit
	application application
	module      string
}

func runBrokenApp(t *testing.T, url, command string, flags ...string) brokenApp {
	t.Helper()
	framework, _, _ := strings.Cut(command, "-")
	module := framework + "_repair"
	args := []string{command, "-A", module}
	if framework == "dramatiq" {
		args = []string{command, module, "-p", "1"}
	}
	env := []string{"APP_BROKER=" + url}
	interpreter := python
	if strings.Contains(fmt.Sprint(command, flags), "gevent") { // only that Python has gevent
		interpreter = testenv.Conda(t, "python-new", "python3")
	}
	if framework == "dramatiq" && !hasDramatiq(interpreter) {
		t.Skip("name a directory that has Dramatiq in PYTHONPATH")
	}
	a := runApplicationOn(t, interpreter, "testdata", env, append(args, flags...)...)
	a.env = append(a.env, env...)
	return brokenApp{visit{t: t, app: a.App}, a, module}
}

func (b brokenApp) send(jobs string) {
	b.t.Helper()
	b.application.env = append(b.application.env, "SEND="+jobs)
	b.application.publisher(b.module+".py", "")
}

func (b brokenApp) fix() { b.touch(filepath.Join(b.app.Dir, "notes")) }

// prints repeats a command until its output has the text, and returns that output.
func (v visit) prints(text string, args ...string) (output string) {
	v.t.Helper()
	testenv.Eventually(v.t, fmt.Sprint(args, " prints ", text), func() (bool, any) {
		r := instance.Command(v.t, nil, append(args, "--socket", v.app.Socket)...)
		output = r.Stdout + r.Stderr
		return strings.Contains(output, text), output
	})
	return output
}

// runs runs a command once, which must succeed and print the text.
func (v visit) runs(text string, args ...string) {
	v.t.Helper()
	r := instance.Command(v.t, nil, append(args, "--socket", v.app.Socket)...).Want(v.t, 0)
	instance.Contains(v.t, r.Stdout+r.Stderr, text)
}

// request asks the web UI through the control socket, which takes much less time than starting a browser.
func (v visit) request(method, path, form, want string) string {
	v.t.Helper()
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", v.app.Socket)
	}}
	r, _ := http.NewRequestWithContext(v.t.Context(), method, "http://localhost/ui/"+path, strings.NewReader(form))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := transport.RoundTrip(r)
	if err != nil {
		v.t.Fatal(err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	instance.Contains(v.t, string(body), want)
	return string(body)
}

// isDead waits for a job's record and its dead letter, which are written independently.
func (v visit) isDead(pool, id string, state store.State) {
	v.t.Helper()
	v.await(id, state)
	v.prints(`"reason"`, "dlq", "show", pool, id, "-o", "json")
}

func TestAFailingApplicationIsDiagnosedAndRepaired(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	chromium := browser.Start(t)
	for framework, oneWorker := range map[string]string{"celery": "-c1", "dramatiq": "-t1"} {
		_, rabbitMQ := testenv.SharedNode(t).VirtualHost(t)
		for _, url := range []string{rabbitMQ, instance.StartBroker(t).URL} {
			if framework == "dramatiq" && !hasDramatiq(python) {
				t.Log("Dramatiq is left out: name a directory that has it in PYTHONPATH")
				continue
			}
			t.Log(framework, "on RabbitMQ:", url == rabbitMQ)
			b := runBrokenApp(t, url, framework, oneWorker, "--store", newSQLiteURL(t))
			b.Browser = chromium
			b.diagnoseAndRepair()
			b.app.Stop()
		}
	}
}

func (b brokenApp) diagnoseAndRepair() {
	b.send("failing")
	for _, id := range []string{"a", "b", "c", "d"} {
		b.isDead("default", id, store.Failed)
	}
	b.await("soon-2", store.Waiting)
	instance.Contains(b.t, b.prints("default: Failing.", "status"), "no such account", "dlq")
	b.prints("holds 2 jobs that will be due within 5 minutes", "status")
	b.runs("cancelled 1 job", "delayed", "cancel", "soon-1")
	b.await("soon-1", store.Cancelled)

	b.fix()
	b.runs("replayed 1 of", "dlq", "replay", "default", "--id", "b")
	b.openUI()
	b.Click("Jobs")
	b.Sees("Failed\n3", "Queued\n0")
	b.Eval(`document.querySelector("#job-a a").click()`)
	b.Sees("no such account", "in charge")
	b.does("Replay job", "Replay the job", "The job is back in its queue.")
	b.await("a", store.Done)
	b.Click("Jobs")
	b.does("Replay 2 failed jobs", "Replay 2 jobs", "Replayed 2 jobs.")
	b.Click("Scheduled")
	b.Click("Start them early")
	b.does("Start now", "Start 1 job", "Started 1 job sent for later.")
	for _, id := range []string{"a", "b", "c", "d", "soon-2"} {
		b.await(id, store.Done)
	}
	b.prints("default: Works.", "status")
}

func TestTheJobsViewCancelsAndReplaysInEveryFrameworkPool(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, line := range []string{"celery -Pprefork -c2", "celery -Psolo", "celery -Pthreads -c2", "celery -Pgevent -c2", "dramatiq -t1", "dramatiq -t2", "dramatiq-gevent -t2"} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			words := strings.Fields(line)
			b := runBrokenApp(t, instance.StartBroker(t).URL, words[0], append(words[1:], "--store", newSQLiteURL(t))...)
			b.send("running")
			b.isDead("default", "a", store.Failed)
			b.await("nap-1", store.Running)
			cancelled, other := "nap-1", "nap-2"
			if strings.HasSuffix(line, "2") { // both run, and the later one is cancelled
				b.await("nap-2", store.Running)
				cancelled, other = other, cancelled
			}
			b.confirms("jobs?prefix="+cancelled, "jobs/cancel", "Cancelled 1 job.")
			b.await(cancelled, store.Cancelled)
			b.fix()
			b.confirms("jobs", "jobs/replay", "Replayed 1 job.")
			b.await("a", store.Done)
			b.await(other, store.Done)
			if words[0] != "celery" {
				b.replaysCancelled("default", cancelled)
			} else if page := b.request("GET", "jobs?state=cancelled", "", "1 revoked Celery job cannot be replayed"); strings.Contains(page, "jobs/replay") {
				t.Errorf("got a form that replays revoked jobs, want none: %s", page)
			}
			b.app.Stop()
		})
	}
}

func (v visit) replaysCancelled(pool, id string) {
	v.t.Helper()
	v.isDead(pool, id, store.Cancelled)
	v.request("GET", "jobs?state=cancelled", "", "Replay 1 cancelled job")
	v.confirms("jobs?state=cancelled", "jobs/replay", "Replayed 1 job.")
	v.await(id, store.Done)
}

// Only the format magne needs an AMQP message id. The others have the id in a header or the body.
func TestTheJobsViewCancelsAndReplaysWithEveryCodec(t *testing.T) {
	t.Parallel()
	for codec, message := range map[string]amqp091.Publishing{
		"json":     {Body: []byte(`{"task":"hook","id":"a"}`)},
		"magne":    {MessageId: "a", Body: []byte(`{"func":"hook"}`)},
		"celery":   {Headers: amqp091.Table{"task": "hook", "id": "a"}, Body: []byte(`[[],{},{}]`)},
		"dramatiq": {Body: []byte(`{"actor_name":"hook","message_id":"a"}`)},
	} {
		t.Run(codec, func(t *testing.T) {
			t.Parallel()
			hook := instance.NewEndpoint(t)
			hook.Hold()
			r := instance.Dial(t, instance.StartBroker(t).URL)
			v := visit{t: t, app: instance.Start(t, instance.Setup{
				URL: r.URL, Pools: instance.Hook("work", hook.URL, "store: true\ncodec: "+codec), Env: []string{"MAGNE_STORE_URL=" + newSQLiteURL(t)},
			})}
			r.Publish("work", message)
			hook.HasBegun(t, 1)
			v.await("a", store.Running)
			v.confirms("jobs", "jobs/cancel", "Cancelled 1 job.")
			v.await("a", store.Cancelled)
			hook.Release()
			v.replaysCancelled("p", "a")
			v.app.Stop()
		})
	}
}

func TestRecordsHaveCelerysOutcome(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b := runBrokenApp(t, instance.StartBroker(t).URL, "celery", "-c1", "--store", newSQLiteURL(t))
	b.send("outcomes")
	for id, state := range map[string]store.State{
		"FAILURE": store.Failed, "REVOKED": store.Cancelled, "SKIPPED": store.Done, "rejected": store.Failed,
		"replaced": store.Failed, "replaced-later": store.Waiting, "body": store.Failed, "later": store.Waiting,
	} {
		b.await(id, state)
	}
	b.prints("bad input", "job", "status", "FAILURE")
	b.prints("ignored in the state SKIPPED", "job", "status", "SKIPPED")
	b.send("revoke")
	b.await("later", store.Cancelled)
	b.await("SKIPPED", store.Done)
	b.await("never-sent", store.Unknown)

	b.prints("would replay 3 of", "dlq", "replay", "default", "--all", "--dry-run") // rejected and ignored jobs have no dead letters
	b.fix()
	b.confirms("jobs?prefix=member", "jobs/replay", "That includes 1 chord member.")
	b.runs("That includes 1 chord member.", "dlq", "replay", "default", "--task", "charge")
	b.await("replaced", store.Done)
	b.app.Stop()
}

func TestJobsThatWaitInAnInstanceAreListedWithoutAStore(t *testing.T) {
	t.Parallel()
	t.Run("embedded", func(t *testing.T) { listsWaitingJobs(t, instance.StartBroker(t).URL) })
	t.Run("RabbitMQ", func(t *testing.T) {
		_, url := testenv.SharedNode(t).VirtualHost(t)
		listsWaitingJobs(t, url)
	})
}

func listsWaitingJobs(t *testing.T, url string) {
	t.Helper()
	t.Parallel()
	b := runBrokenApp(t, url, "celery", "-c1")
	b.send("failing")
	instance.Contains(t, b.prints("soon-2", "delayed", "list", "--queue", "default"), "soon-1")
	b.runs("still hold 2 jobs", "queue", "purge", "default", "--yes")
	b.runs("cancelled 2 jobs", "delayed", "cancel", "--all", "--yes")
	b.runs("no delayed messages", "delayed", "list")
	b.app.Stop()
}

func TestDelayedJobsNeedNoPermissionsForTheFleet(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	node := testenv.SharedNode(t)
	vhost, url := node.VirtualHost(t)
	if _, err := node.Eval(t.Context(), fmt.Sprintf(`U = <<"guest">>, P = <<"^(?!magne.v1.(fleet|leader))">>,
		rabbit_auth_backend_internal:set_permissions(U, <<%q>>, P, P, P, U).`, vhost)); err != nil {
		t.Fatal(err)
	}
	b := runBrokenApp(t, url, "celery", "-c1", "-linfo")
	b.fix()
	b.send("failing")
	b.prints("cannot list the jobs that wait in this instance", "logs")
	instance.Contains(t, b.prints("holds 2 jobs", "status"), " HEALTHY")
	_, log, _ := strings.Cut(b.prints("consuming", "logs"), "consuming")
	if strings.Contains(log, "WARN") || strings.Contains(log, "ERROR") {
		t.Errorf("got a warning or an error, want none:\n%s", log)
	}
	b.app.Stop()
}
