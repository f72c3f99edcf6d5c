package jobstore

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// heldApp has a task that runs the jobs of each key in order. They take a key and a number.
type heldApp struct {
	*limitedApp
	jobs map[string]int // how many have been sent, by key
}

func newHeldApp(t *testing.T, r *instance.Queues) *heldApp {
	h := &heldApp{newLimitedApp(t, r), map[string]int{}}
	h.setup.Top = fmt.Sprintf("store: {url: %q}\nthrottles: {'task:hook': {running: 1, per: 'arg:0'}}", h.url)
	return h
}

// put sends n jobs with a key, which is JSON.
func (h *heldApp) put(a *instance.App, key string, n int) {
	for range n {
		h.jobs[key]++
		number := fmt.Sprint(h.jobs[key])
		a.Look(0, "publish", "--queue", "work", "--id", strings.Trim(key, `"`)+"-"+number, "hook", key, number)
	}
}

// wantHeld sends jobs with a held key and then some with a new one, and checks that only the latter run.
func (h *heldApp) wantHeld(a *instance.App, key string) {
	h.t.Helper()
	h.put(a, key, 4)
	other := fmt.Sprintf(`"other%d"`, len(h.jobs))
	h.put(a, other, 4)
	awaitRecords(h.t, a, jobstore.Filter{State: jobstore.Done, IDPrefix: strings.Trim(other, `"`)}, 4)
	h.awaitStored(h.jobs[key], h.jobs[key])
	want(h.t, "the runs of the held key", len(h.endpoint.Seen(key)), 0)
}

func (h *heldApp) wantRuns(key string, numbers ...int) {
	h.t.Helper()
	testenv.Eventually(h.t, "the jobs have run", func() (bool, any) { n := len(h.endpoint.Seen(key)); return n >= len(numbers), n })
	var got []string
	for _, r := range h.endpoint.Seen(key) {
		got = append(got, string(r.Args[1]))
		want(h.t, "the attempt", r.Attempt, 1)
	}
	want(h.t, "the order", fmt.Sprint(got), fmt.Sprint(numbers))
}

func (h *heldApp) wantAllInOrder(key string) {
	h.t.Helper()
	var numbers []int
	for i := range h.jobs[key] {
		numbers = append(numbers, i+1)
	}
	h.wantRuns(key, numbers...)
}

func awaitWhy(t *testing.T, a *instance.App, text string) {
	t.Helper()
	testenv.Eventually(t, "why says: "+text, func() (bool, any) {
		out := instance.CommandIn(t, a.Dir, nil, nil, "why", "p", "--socket", a.Socket).Stdout
		return strings.Contains(out, text), out
	})
}

func TestAHoldSurvivesAResetKillsAndALostFleetState(t *testing.T) {
	testenv.Slow(t)
	onBoth(t, func(t *testing.T, r *instance.Queues) {
		h := newHeldApp(t, r)
		apps := []*instance.App{instance.Start(t, h.setup), instance.Start(t, h.setup)}
		a := apps[0]
		instance.Contains(t, a.Look(0, "throttle", "hold", "task:hook", "17", "--for", "30d"), `the key "17" of task:hook is held until`)
		for _, each := range apps {
			awaitWhy(t, each, `An application or operator holds the key "17" of the throttle task:hook until`)
		}
		h.wantHeld(a, "17")
		instance.Contains(t, a.Look(0, "job", "status", "17-2"), "the end of the hold on its key")
		instance.Contains(t, a.Look(0, "throttle", "holds"), "task:hook  17")
		a.Look(0, "status")

		a.Look(0, "throttle", "reset", "task:hook")
		h.wantHeld(a, "17")

		for _, each := range apps {
			each.Kill()
		}
		r.Remove(fleet.LeaderQueue)
		for _, each := range apps {
			each.Again(t, h.setup)
		}
		for _, each := range apps {
			each.Healthy()
		}
		h.wantHeld(a, "17")

		instance.Contains(t, a.Look(0, "throttle", "release", "task:hook", "17"), "is released")
		h.wantAllInOrder("17")
		instance.Contains(t, a.Look(0, "throttle", "release", "task:hook", "17"), "was not held")
		want(t, "the holds", strings.TrimSpace(a.Look(0, "throttle", "holds", "-o", "json")), "[]")
	})
}

func TestMigrateKeepsAHold(t *testing.T) {
	testenv.Slow(t)
	onBoth(t, func(t *testing.T, r *instance.Queues) {
		h := newHeldApp(t, r)
		setup := h.setup
		setup.URL = ""
		setup.Top = strings.Replace(setup.Top, fmt.Sprintf("url: %q", h.url), "", 1)
		old := instance.Start(t, setup)
		old.Look(0, "throttle", "hold", "task:hook", "acme", "--for", "1d")
		h.put(old, `"acme"`, 3)
		testenv.Eventually(t, "the jobs are in the store", func() bool { return strings.Contains(old.Look(0, "job", "status", "acme-3"), "hold") })
		old.Look(0, "pause", "p")
		h.put(old, `"acme"`, 3)
		old.Stop()

		a := h.setup.Write(t)
		want(t, "the move of the old directory", os.Rename(old.Data(), a.Data()), nil)
		a.Again(t, h.setup)
		testenv.Eventually(t, "status names the hold that is left behind", func() (bool, any) {
			out := instance.CommandIn(t, a.Dir, nil, nil, "status", "--socket", a.Socket).Stdout
			return strings.Contains(out, "1 held key"), out
		})
		instance.Contains(t, instance.CommandIn(t, a.Dir, nil, nil, "migrate", "magne-data", "-c", a.Config).Want(t, 0).Stdout, "moved 1 hold")
		h.wantHeld(a, `"acme"`)
		a.Look(0, "throttle", "release", "task:hook", "acme")
		h.wantAllInOrder(`"acme"`)
	})
}

func TestAJobThatGetsA429KeepsItsPlace(t *testing.T) {
	testenv.Slow(t)
	onBoth(t, func(t *testing.T, r *instance.Queues) {
		const key = `"secret-token"`
		h := newHeldApp(t, r)
		h.setup.Pools = strings.Replace(h.setup.Pools, "{url:", "{rate_limited: true, url:", 1)
		var refusal sync.Once
		h.endpoint.Answer = func(w http.ResponseWriter, r *instance.Request) {
			if string(r.Args[1]) == "2" {
				refusal.Do(func() {
					w.Header().Set("Retry-After", "1800")
					w.WriteHeader(http.StatusTooManyRequests)
				})
			}
		}
		a := instance.Start(t, h.setup)
		for i := range 4 {
			a.PublishTo("work", 1, "hook", key, fmt.Sprint(i+1))
		}
		awaitWhy(t, a, "RateLimited holds the key "+key+" of the throttle task:hook until")
		a.Says("the job was rate limited, and runs again before the later jobs of its key")
		a.Look(0, "throttle", "reset", "task:hook")
		h.wantRuns(key, 1, 2, 2, 3, 4)
		if i := slices.IndexFunc([]string{"attempt failed", "secret-token"}, func(text string) bool { return strings.Contains(a.Stderr.String()+a.Stdout.String(), text) }); i >= 0 {
			t.Errorf("got the log %s%s, want neither a failed attempt nor the key", a.Stderr, a.Stdout)
		}
	})
}

func TestTheHoldCommandsSayWhatToDo(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{Top: "store: {}\nthrottles: {'task:hello': {running: 1}}", Pools: "work: {store: true, tasks: {hello: {builtin: echo}}}"})
	withoutStore := instance.Start(t, instance.Setup{Pools: "work: {tasks: {hello: {builtin: echo}}}"})
	for _, c := range []struct {
		app        *instance.App
		line, want string
		code       int
	}{
		{a, "hold task:hello a --for 1h", "give the task per", 1},
		{a, "hold task:hello a", "needs --for", 2},
		{a, "hold task:hello a --for 400d", "at most 366 days", 2},
		{a, "release hello a", "is named task:NAME", 1},
		{withoutStore, "holds", "holds need a job store", 1},
	} {
		args := slices.Concat([]string{"throttle"}, strings.Fields(c.line), []string{"--socket", c.app.Socket})
		instance.Contains(t, instance.CommandIn(t, c.app.Dir, nil, nil, args...).Want(t, c.code).Stderr, c.want)
	}
}
