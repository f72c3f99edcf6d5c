package e2e_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// In gatedProgram, a job of plain or single notes its name, and then waits for the file "open".
const gatedProgram = `
import os, time
from magne_actors import Jobs, Worker

worker = Worker(jobs=Jobs(queue="work"))

@worker.task
def nap(seconds: float) -> None:
    time.sleep(seconds)

@worker.task
def plain(name: str) -> None:
    with open("started", "a") as journal:
        journal.write(name + "\n")
    while not os.path.exists("open"):
        time.sleep(0.01)

@worker.task(unique="arg:0")
def single(name: str) -> None:
    plain(name)
`

// gatedProject runs gatedProgram in two processes.
type gatedProject struct {
	*project
	queues *instance.Queues
	sender *publisher.Publisher
	sent   int
	gated  int // the jobs of plain and single, without replacements
}

func startGatedProject(t *testing.T) *gatedProject {
	testenv.Program(t, "python3")
	p := &gatedProject{project: newProject(t, sourceProgram{file: "tasks.py", text: gatedProgram})}
	p.appendTo("started", "")
	p.appendTo("open", "")
	p.run("tasks:worker")
	url := "amqp://guest:guest@" + p.Listen + "/"
	p.queues = instance.Dial(t, url)
	var err error
	if p.sender, err = publisher.New(publisher.Options{Dialer: amqp.Dialer{URL: url}}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.sender.Close(context.Background()) })
	return p
}

func (p *gatedProject) message(task string, argument func(id string) string) amqp091.Publishing {
	p.sent++
	id := fmt.Sprint(task, "-", p.sent)
	return amqp091.Publishing{MessageId: id, Body: fmt.Appendf(nil, `{"task": %q, "args": [%s]}`, task, argument(id))}
}

func (p *gatedProject) started() []string {
	text, err := os.ReadFile(filepath.Join(p.Dir, "started"))
	if err != nil {
		p.t.Fatal(err)
	}
	return strings.Fields(string(text))
}

func (p *gatedProject) list(state store.State) (ids []string) {
	page, err := magne.List(p.t.Context(), p.sender, store.Filter{State: state})
	if err != nil {
		p.t.Fatal(err)
	}
	for _, r := range page.Jobs {
		ids = append(ids, r.ID)
	}
	return ids
}

// blockAfterNaps runs naps, and then jobs of a task that block both processes. It returns the jobs behind those
// that have been claimed, and whose claims have been given up.
func (p *gatedProject) blockAfterNaps(naps int, seconds, task string) (unstarted []string) {
	if err := os.Remove(filepath.Join(p.Dir, "open")); err != nil {
		p.t.Fatal(err)
	}
	before := len(p.started())
	p.command(0, "pause", "work")
	for range naps {
		m := p.message("nap", func(string) string { return seconds })
		if err := p.queues.Ch.PublishWithContext(p.t.Context(), "", "work", false, false, m); err != nil {
			p.t.Fatal(err)
		}
	}
	for range 12 {
		p.gated++
		p.queues.Publish("work", p.message(task, func(id string) string { return `"` + id + `"` }))
	}
	p.command(0, "resume", "work")
	testenv.Eventually(p.t, "two jobs block the processes, and no other job has a claim", func() (bool, any) {
		blocking := len(p.started()) - before
		running := p.list(store.Running)
		return blocking == 2 && len(running) == 2, running
	})
	return slices.DeleteFunc(p.list(store.Waiting), func(id string) bool { return !strings.HasPrefix(id, task) })
}

// replaceAndFinish replaces jobs that have not started, and checks that only their replacements run.
func (p *gatedProject) replaceAndFinish(task string, ids []string) {
	for _, id := range ids {
		if _, err := (magne.Job[string]{Name: task, Queue: "work"}).Send(p.t.Context(), p.sender, "new-"+id, magne.ID(id), magne.Replace()); err != nil {
			p.t.Fatal(err)
		}
	}
	p.appendTo("open", "")
	testenv.Eventually(p.t, "all jobs have succeeded", func() (bool, any) {
		counts, err := magne.Counts(p.t.Context(), p.sender, "work")
		gated := p.started()
		replaced := !slices.ContainsFunc(ids, func(id string) bool { return !slices.Contains(gated, "new-"+id) })
		allStarted := len(gated) >= p.gated
		return err == nil && counts == store.Counts{} && replaced && allStarted, fmt.Sprint(counts, err, gated)
	})
	started := p.started()
	for _, id := range ids {
		if slices.Contains(started, id) {
			p.t.Errorf("%s: got the runs %v, want only that of its replacement", id, started)
		}
	}
}

func TestReplaceReplacesAJobThatPipeliningHasTakenBack(t *testing.T) {
	t.Parallel()
	p := startGatedProject(t)
	for _, task := range []string{"plain", "single"} {
		var takenBack []string
		for round := 0; len(takenBack) == 0; round++ { // a pool pipelines only at 200 jobs a second or more
			if round == 8 {
				t.Skip("not applicable: the machine is too busy for pipelining")
			}
			takenBack = p.blockAfterNaps(400, "0", task)
			p.replaceAndFinish(task, takenBack)
		}
		t.Logf("%s: %d jobs were taken back", task, len(takenBack))
	}
	p.Stop()
}

// The naps are too slow for pipelining, so only an early claim gives a record to a job that has not started.
func TestRunClaimsJobsEarly(t *testing.T) {
	t.Parallel()
	p := startGatedProject(t)
	var undone []string
	for began := time.Now(); len(undone) == 0; { // a busy machine can make the naps too slow for early claims
		if time.Since(began) > 2*testenv.Timeout {
			t.Fatal("got no early claim")
		}
		undone = p.blockAfterNaps(30, "0.015", "plain")
		p.replaceAndFinish("plain", undone)
	}
	p.Stop()
}
