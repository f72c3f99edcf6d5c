package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// TestRestForOne restarts the broker's subtree repeatedly while tasks run. The later children restart with it,
// in order. No message is lost, and none is settled twice, for which RabbitMQ would close the channel.
func TestRestForOne(t *testing.T) {
	t.Parallel()
	node := testenv.SharedNode(t)
	r := instance.Dial(t, node.URL)
	e := instance.NewEndpoint(t)
	queue := testenv.Name(t)
	const published, restarts = 3000, 5
	a := instance.Start(t, instance.Setup{URL: node.URL, Pools: instance.Hook(queue, e.URL, "workers: 4\nslots: 10\nwatermarks: {high: 80}\nretry: {initial: 1ms, max: 5ms}") +
		fmt.Sprintf("other: {queue: %s, workers: 2, tasks: {fine: {builtin: echo}}}\n", queue+".other")})
	for round := range restarts {
		e.Hold()
		instance.PublishNumbers(t, a, "hook", round*published/restarts, published/restarts)
		a.UntilNode("router:p", "40 run", func(n *supervisor.Node) bool { return instance.Number(n.Running) == 40 })
		if round%2 == 0 {
			e.Release() // even rounds restart while tasks are finishing, odd rounds while all are blocked
		}
		instance.Contains(t, a.Look(0, "restart", "broker"), "broker is up") // the reply arrives although the control API restarts too
		e.Release()
		a.UntilNode("broker", "restarted", func(n *supervisor.Node) bool { return instance.Number(n.Restarts) == round+1 })
	}
	e.HasDone(t, published)
	instance.AllAcked(t, node, queue)
	a.Empty("p")
	a.Healthy()
	restartedInOrder(t, a)
	root, _ := a.Tree()
	if n := instance.Number(instance.Find(root, "broker").Restarts); n != restarts {
		t.Errorf("the broker was restarted %d times, want %d", n, restarts)
	}
	t.Logf("%d tasks, %d runs", published, total(e.BegunRuns()))
	a.Stop()
	if n := r.Ready(instance.Dead(queue)); n != 0 {
		t.Errorf("dead-lettered: %d", n)
	}
	noDoubleSettlement(t, a.Process, node)
}

func total(runs map[string]int) (n int) {
	for _, each := range runs {
		n += each
	}
	return n
}

// restartedInOrder checks that the last restart of the broker follows rest_for_one: the children stop from
// last to first, and start from first to last.
func restartedInOrder(t *testing.T, a *instance.App) {
	t.Helper()
	var ended, started []string
	for _, e := range of(a.Events("root"), supervisor.EventStarted, supervisor.EventEnded, supervisor.EventFailed) {
		if !slices.Contains([]string{"broker", "pools", "router:p", "pool:p", "control:prober", "control"}, e.ID) {
			continue
		}
		if e.Type == supervisor.EventStarted {
			started = append(started, e.ID)
		} else {
			ended = append(ended, e.ID)
		}
	}
	t.Logf("ended %v, started %v", ended, started)
	last := func(all []string, n int) string { return fmt.Sprint(all[max(0, len(all)-n):]) }
	if got, want := last(started, 6), "[broker router:p pool:p pools control:prober control]"; got != want {
		t.Errorf("started in the order %s, want %s", got, want)
	}
	if got, want := last(ended, 6), "[control control:prober pool:p router:p pools broker]"; got != want {
		t.Errorf("ended in the order %s, want %s", got, want)
	}
}

// noDoubleSettlement checks that neither the instance's log nor the broker's shows a delivery that was settled
// twice.
func noDoubleSettlement(t *testing.T, p *instance.Process, node *testenv.Node) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(node.Dir, "log", "*.log"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no log of RabbitMQ: %v", err)
	}
	var logs strings.Builder
	logs.WriteString(p.Stderr.String())
	for _, file := range files {
		log, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		logs.Write(log)
	}
	if text := logs.String(); strings.Contains(text, "unknown delivery tag") {
		at := strings.Index(text, "unknown delivery tag")
		t.Errorf("a delivery was settled twice: %s", text[at:min(len(text), at+300)])
	}
}
