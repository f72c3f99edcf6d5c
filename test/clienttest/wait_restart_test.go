package clienttest_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// A wait fails if its first connection takes longer than the timeout of 1 s, so these clients connect first.
const (
	pythonWaiter = `
import contextlib, sys
from magne_actors import Jobs, StoreUnavailable
jobs = Jobs(sys.argv[1], timeout=1)
while True:
    with contextlib.suppress(StoreUnavailable):
        jobs.status("a")
        break
print(jobs.wait("a", timeout=120))
`
	nodeWaiter = `
const jobs = new (require(process.env.SDK).Jobs)(process.argv[1], { timeout: 1 })
const connect = () => jobs.status('a').catch(connect)
connect()
  .then(() => jobs.wait('a', undefined, { timeout: 120 }))
  .then((result) => console.log(JSON.stringify(result)))
  .finally(() => jobs.close())
`
)

// TestWaitThroughARestart stops an instance together with its embedded broker, for longer than the
// clients try to connect.
func TestWaitThroughARestart(t *testing.T) {
	t.Parallel()
	needModule(t, "pika")
	env := append(sdks(t), "NODE_PATH="+amqplib(t), "SDK="+testenv.File(t, "sdk/node"))
	setup := instance.Setup{Pools: "work: {store: true, tasks: {hello: {builtin: echo}}}"}
	a := instance.Start(t, setup)
	var clients []*instance.Process
	for _, words := range [][]string{{python, "-B", "-c", pythonWaiter}, {"node", "-e", nodeWaiter}} {
		cmd := instance.Prepare(a.Dir, words[0], append(words[1:], "amqp://guest:guest@"+a.Listen+"/")...)
		cmd.Env = instance.Environment(env...)
		clients = append(clients, instance.Follow(t, cmd))
	}
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
	defer cancel()
	m, err := magne.Start(ctx, magne.Options{URL: "amqp://guest:guest@" + a.Listen + "/", Logger: slog.New(slog.DiscardHandler)}, magne.Job[int]{Name: "work"})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Stop(ctx)
	inGo := make(chan string, 1)
	go func() { inGo <- fmt.Sprint(magne.Wait[[]int](ctx, m, "a")) }()
	testenv.Eventually(t, "all clients are waiting", func() (bool, any) {
		tasks, err := control.Client{Socket: a.Socket}.Tasks(t.Context())
		waits := slices.DeleteFunc(tasks, func(task control.Task) bool { return task.Name != jobstore.TaskWait })
		return len(waits) == 3, err
	})
	a.Stop()
	<-time.After(5 * time.Second) // the length of the outage
	a.Again(t, setup)
	a.Healthy()
	a.Look(0, "publish", "--id", "a", "hello", "17")
	for _, p := range clients {
		if code := p.Wait(); code != 0 {
			t.Errorf("got exit status %d: %s", code, p.Stderr)
		}
		instance.Contains(t, p.Stdout.String(), "[17]")
	}
	instance.Contains(t, <-inGo, "[17] <nil>")
}
