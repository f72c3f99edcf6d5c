package e2e_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/rabbitmq/amqp091-go"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// TestPageRepairsJobs uses a job's view to find a panic, and to start, copy and delete jobs.
func TestPageRepairsJobs(t *testing.T) {
	testenv.Slow(t)
	worker := filepath.Join(t.TempDir(), "worker")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", worker, "./testdata/page_child").CombinedOutput(); err != nil {
		t.Fatalf("build the worker: %v\n%s", err, out)
	}
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		a := instance.Start(t, instance.Setup{
			URL: r.URL, Panics: true, Top: fmt.Sprintf("store: {url: %q}", "sqlite:"+filepath.Join(t.TempDir(), "jobs.db")),
			Pools: "shop: {store: true, retry: {max_attempts: 2, initial: 1h, max: 1h}, tasks: {fail: {builtin: fail}, echo: {builtin: echo}}}\n" +
				fmt.Sprintf("child: {store: true, mode: process, workers: 1, retry: {max_attempts: 1}, process: {command: [%q]}}", worker),
		})
		// On a busy RabbitMQ, declaring the delay queues for an hour can take longer than a test waits for a retry.
		a.Look(0, "topology", "apply", "--max-delay", "1h", "--timeout", "9m")
		v := visit{browser.Start(t), t, a, r}
		ui := v.openUI()
		v.panickedJobs()
		v.jobsThatHaveNotStarted()
		v.copiedArguments("short", "")
		v.copiedArguments("long", strings.Repeat("more than a record keeps ", 300))
		ui.Stop()
	})
}

func (v visit) openView(view string) { v.Open(v.Eval(fmt.Sprintf("new URL(%q, location).href", view))) }

func (v visit) panickedJobs() {
	v.sendAndAwait("own", store.Waiting, "fail", "boom", "panic")
	v.app.Settled("shop", 1) // the record is written before the retry is in the delay queues
	v.openView("job?id=own")
	v.Sees("Its next attempt is due", "Traceback", "/builtin.")
	v.does("Start now", "Start the job", "Failed.", "Attempt 2")
	v.sendAndAwait("child", store.Failed, "--queue", "child", "third", "1")
	for _, c := range []struct{ pool, id, place string }{{"shop", "own", "/builtin."}, {"child", "child", "main.thirdLine"}} {
		v.openView("job?id=" + c.id)
		v.Sees(c.place, "Delete dead letter")
		instance.Contains(v.t, v.app.Look(0, "dlq", "show", c.pool, c.id), c.place)
		instance.Contains(v.t, instance.Command(v.t, nil, "job", "status", c.id, "--socket", v.app.Socket).Stdout, c.place)
		v.sendAndAwait(c.id+"-other", store.Failed, "--queue", c.pool, "unknown")
		v.does("Delete dead letter", "Delete the dead letter", "The job's dead letter is deleted.", "Its dead letter was not found.", c.place)
		v.queues.Holds(instance.Dead(c.pool), 1)
	}
}

func (v visit) jobsThatHaveNotStarted() {
	echo := magne.Job[int]{Name: "echo", Queue: "shop"}
	m, err := magne.Start(v.t.Context(), magne.Options{URL: v.queues.URL}, echo)
	if err != nil {
		v.t.Fatal(err)
	}
	defer m.Stop(v.t.Context())
	replace := func(id string, options ...magne.Option) {
		if _, err := echo.Send(v.t.Context(), m, 1, append(options, magne.ID(id), magne.Replace())...); err != nil {
			v.t.Fatal(err)
		}
	}
	v.app.Look(0, "pause", "shop")
	v.app.Look(0, "publish", "echo")
	withoutStore := instance.Setup{URL: v.queues.URL, Pools: "shop: {tasks: {echo: {builtin: echo}}}"}.Write(v.t)
	instance.Command(v.t, nil, "publish", "-c", withoutStore.Config, "--id", "unrecorded", "--in", "1h", "echo").Want(v.t, 0)
	// After boundary, a job with this due time goes to a shorter delay queue.
	boundary := time.Now().Add(5 * time.Second)
	due := magne.At(boundary.Add(3584 * time.Second))
	replace("queued")
	replace("delayed", due)
	v.openView("job?id=unrecorded")
	v.Sees("Delayed, as of", "publish --queue shop echo")
	v.Click("Jobs")
	v.Sees("Queued\n2", "Scheduled\n1", "1 more queued job in shop", "See all delayed jobs", "not started yet", "delayed, due in")
	if got, err := magne.Counts(v.t.Context(), m, "shop"); err != nil || got.Queued != 2 || got.Waiting != 2 {
		v.t.Errorf("counts: got %+v, %v, want 2 queued and 2 waiting", got, err)
	}
	v.openView("job?id=queued")
	v.Sees("Queued. It is queued")
	v.lacks("Start now")

	v.app.Look(0, "resume", "shop")
	testenv.Eventually(v.t, "the boundary has passed", func() (bool, any) { return time.Since(boundary) > time.Second, boundary })
	replace("delayed", due) // the replaced message has the same time, in another delay queue
	for _, id := range []string{"delayed", "unrecorded"} {
		v.openView("job?id=" + id)
		v.does("Start now", "Start the job", "The job is in its queue")
		v.await(id, store.Done)
	}
}

// copiedArguments runs the command of a failed job in a shell, and compares the two messages.
func (v visit) copiedArguments(id, padding string) {
	body := `{"task": "unknown", "args": [-5, "7", "it's $HOME; \\ \"x\"\n!", 12345678901234567891, null, "` + "\u202e  ü😀<b>" + padding + `"],
		"kwargs": {"a b": {"c": [1.50,
		true]}, "-n": "x=y,z"}}`
	v.queues.Publish("shop", amqp091.Publishing{MessageId: id, Body: []byte(body)})
	v.await(id, store.Failed)
	v.app.Look(0, "pause", "shop")
	v.openView("job?id=" + id)
	v.Sees("Command to send it again")
	shell := instance.Prepare(v.app.Dir, "sh", "-c", v.Eval(`document.getElementById("command").textContent`))
	shell.Env = instance.Environment("PATH=" + filepath.Dir(instance.Program(v.t)) + ":" + os.Getenv("PATH"))
	if out, err := shell.CombinedOutput(); err != nil {
		v.t.Fatalf("%s: %v\n%s", shell, err, out)
	}
	decode := func(text string) (call struct{ Task, Args, Kwargs any }) {
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber()
		if err := d.Decode(&call); err != nil {
			v.t.Fatal(err)
		}
		return call
	}
	if diff := cmp.Diff(decode(body), decode(string(v.queues.Take("shop", 1)[0].Body))); diff != "" {
		v.t.Errorf("the copy of %s (-want +got):\n%s", id, diff)
	}
	v.app.Look(0, "resume", "shop")
}
