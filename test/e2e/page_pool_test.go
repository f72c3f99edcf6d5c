package e2e_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/supervisor"
)

// eventuallyShows waits until a view has the first texts, and none of the others.
func (v visit) eventuallyShows(path string, wanted []string, unwanted ...string) {
	v.t.Helper()
	testenv.Eventually(v.t, fmt.Sprintf("%s shows %q and not %q", path, wanted, unwanted), func() (bool, any) {
		page := v.request(http.MethodGet, path, "", "")
		ok := true
		for _, text := range wanted {
			ok = ok && strings.Contains(page, text)
		}
		for _, text := range unwanted {
			ok = ok && !strings.Contains(page, text)
		}
		return ok, page
	})
}

func TestPageRestartsWorkersLikeTheCommand(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	m := startModel(t, instance.Setup{}, "workers: 2, intensity: 3, on_exhausted: park", "")
	v := visit{t: t, app: m.App}
	const restart = "verb=restart&on=p"
	m.write("model.py", "VERSION = (")
	instance.Contains(t, v.request(http.MethodPost, "order", restart, "The restart has failed: 0 of 2"), "SyntaxError")
	m.runsOnly("1")
	m.write("model.py", "VERSION = 2")
	v.request(http.MethodPost, "order", restart, "2 workers with a new process.")
	m.runsOnly("2")

	m.write("model.py", "VERSION = (")
	m.Look(0, "worker", "kill", "p/1")
	m.Look(0, "worker", "kill", "p/2")
	m.UntilNode("pool:p", "the pool is parked", func(n *supervisor.Node) bool { return n.State == "failed" })
	v.request(http.MethodPost, "order", "verb=pause&on=p", "until you resume it or the instance restarts")
	v.eventuallyShows("pool?name=p", []string{"It is also paused.", "Resume the pool"})
	v.request(http.MethodPost, "order", "verb=resume&on=p", "it is not paused any more, but it is parked")
	v.request(http.MethodPost, "order", restart, "SyntaxError")
	m.UntilNode("pool:p", "the pool is parked", func(n *supervisor.Node) bool { return n.State == "failed" })
	m.write("model.py", "VERSION = 3")
	v.request(http.MethodPost, "order", restart, "Its workers have started.")
	m.runsOnly("3")
	v.eventuallyShows("pool?name=p", []string{"2 of 2 are up"}, "have crashed", "Stopped.")
	m.Stop()
}

func TestPageSaysWhatItsButtonsHaveDone(t *testing.T) {
	t.Parallel()
	const worker = `
from magne_actors import Worker, current
worker = Worker()
@worker.task
def version(): return 1
@worker.task(durable=True)
def nap(): current().sleep("nap", 3600)
@worker.task(durable=True)
def approval(): current().wait_for("approved", timeout=3600)
worker.run()
`
	a := instance.Start(t, instance.Setup{
		Top: "schedules: {yearly: {cron: '0 0 1 1 *', task: version, queue: shop}}\nthrottles: {'task:version': {rate: 100/s}}",
		Pools: fmt.Sprintf("shop: {mode: process, store: true, unknown_task_wait: 1h, size: {min: 1, max: 3}, process: {command: [python3, -c, %q], env: {PYTHONPATH: %q}}}",
			worker, testenv.File(t, "sdk/python")),
	})
	v := visit{t: t, app: a}
	v.eventuallyShows("pool?name=shop", []string{"autoscaled between 1 and 3", `name="workers" min="1" value="3"`})
	v.request(http.MethodPost, "order", "verb=scale&on=shop&workers=5", "The pool may have up to 5 workers.")

	v.eventuallyShows("fleet", []string{"Limits shop.", "100/s"})
	v.eventuallyShows("schedules", []string{"never"})
	v.request(http.MethodPost, "schedule", "verb=run&name=yearly", "Sent the job")
	v.request(http.MethodPost, "schedule", "verb=pause&name=yearly", "The schedule is paused.")
	v.eventuallyShows("schedules", []string{"in the web UI since"}, "never", "by guest")

	a.Look(0, "publish", "--queue", "shop", "nap")
	a.Look(0, "publish", "--queue", "shop", "approval")
	v.eventuallyShows("jobs?state=suspended", []string{"<small>sleeps", "<small>waits for a signal"})

	a.Look(0, "publish", "--id", "new", "--queue", "shop", "undeployed")
	v.await("new", store.Waiting)
	v.eventuallyShows("", []string{"Last error at", "no task"})
	a.Stop()
}
