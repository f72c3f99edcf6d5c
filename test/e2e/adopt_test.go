package e2e_test

import (
	"regexp"
	"strconv"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Running jobs are redelivered, but do not run again.
func TestConnectionsClosedWhileTasksRun(t *testing.T) {
	t.Parallel()
	const rounds, each = 3, 40
	node := testenv.SharedNode(t)
	where, address := vhost(t, node)
	queue := testenv.Name(t)
	e := instance.NewEndpoint(t)
	a := instance.Start(t, instance.Setup{URL: address, HTTP: true, Pools: instance.Hook(queue, e.URL, "slots: 20\nwatermarks: {high: 100}")})
	for round := range rounds {
		e.Hold()
		instance.PublishNumbers(t, a, "hook", 100*round, each)
		e.HasBegun(t, round*each+20)
		if _, err := node.Ctl(t.Context(), "close_all_connections", "-p", where, "maintenance"); err != nil {
			t.Fatal(err)
		}
		if round < rounds-1 { // in the last round, tasks may end before their redelivery
			a.Until("all that runs is adopted, and more has come", func(root *supervisor.Node, code int) bool {
				return instance.Connected(root, 0) && metric(a, "magne_deliveries_adopted_total") >= 20*(round+1) && metric(a, "magne_tasks_orphaned") == 0
			})
		}
		e.Release()
		e.HasDone(t, (round+1)*each)
	}
	a.Empty("p")
	for task, n := range e.BegunRuns() {
		if n != 1 {
			t.Errorf("task %s was run %d times", task, n)
		}
	}
	instance.Dial(t, address).Holds(queue, 0)
	t.Logf("%d tasks, %d deliveries lost, %d adopted, %d results after the loss, %d recalled", rounds*each,
		metric(a, "magne_deliveries_lost_total"), metric(a, "magne_deliveries_adopted_total"),
		metric(a, "magne_results_after_loss_total"), metric(a, "magne_deliveries_recalled_total"))
	a.Stop()
}

// metric is the figure of the pool p, -1 while there is none.
func metric(a *instance.App, name string) int {
	a.T.Helper()
	_, page := a.Get("/metrics")
	m := regexp.MustCompile(`(?m)^` + name + `\{pool="p"\} (\d+)$`).FindStringSubmatch(page)
	if m == nil {
		return -1
	}
	n, _ := strconv.Atoi(m[1])
	return n
}
