package e2e_test

import (
	"flag"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

var screenshot = flag.String("screenshot", "", "the `file` for the README's picture of the web UI")

// TestPageScreenshot runs the workers of two examples, and takes a picture of their jobs.
func TestPageScreenshot(t *testing.T) {
	if *screenshot == "" {
		t.Skip("scripts/screenshot.sh runs it")
	}
	pool := func(name, dir, worker string) string {
		return fmt.Sprintf("%s: {store: true, mode: process, workers: 1, concurrency: 1, shutdown: 1s, "+
			"process: {command: [%q, -B, -m, magne_actors, %q], cwd: %q, env: {PYTHONPATH: %q}}}\n",
			name, testenv.Program(t, "python3"), worker, testenv.File(t, dir), testenv.File(t, "sdk/python"))
	}
	a := instance.Start(t, instance.Setup{
		Pools: pool("shop", "examples/shop/python", "worker:worker") + pool("exports", "examples/fastapi", "tasks:worker"),
		Top:   "shutdown: 1s\nfleet: {name: worker-1}", Env: []string{"TZ=UTC"},
	})
	v := visit{Browser: browser.Start(t), t: t, app: a}
	ui := v.openUI()
	export := func(since string, days int) string {
		return fmt.Sprintf(`export {"since":%q,"days":%d,"rate":"0.10","account":"7d444840-9dc0-11d1-b245-5ffdce74fad2"}`, since, days)
	}
	for _, job := range []struct {
		queue, id, call string
		state           store.State
	}{
		{"shop", "price-1041", `price ["tea","cup"]`, store.Done},
		{"shop", "charge-1041", `charge ada 1150`, store.Done},
		{"shop", "price-1042", `price ["tea","cake"]`, store.Failed},
		{"shop", "ship-1041", `ship ada`, store.Done},
		{"exports", "export-2030", export("2030-01-01", 365), store.Running},
	} {
		v.sendAndAwait(job.id, job.state, append([]string{"--queue", job.queue}, strings.Fields(job.call)...)...)
	}
	// These exports stay queued, because the pool's only worker is busy.
	a.Look(0, append([]string{"publish", "--queue", "exports", "-n", "12"}, strings.Fields(export("2031-01-01", 90))...)...)
	a.Look(0, "publish", "--queue", "shop", "-n", "3", "--in", "1h", "ship", "bob")
	v.Screen(1300, 636, "light")
	v.Click("Jobs")
	v.Sees("Queued\n12", "Delayed\n3")
	testenv.Eventually(t, "the export is half done", func() (bool, any) {
		text := v.Eval("document.body.innerText")
		return regexp.MustCompile(`day 2\d\d`).MatchString(text), text
	})
	v.Screenshot(*screenshot)
	ui.Stop()
	// A palette makes the file less than half as large.
	shrink := exec.CommandContext(t.Context(), testenv.Program(t, "pngquant"), "--force", "--output", *screenshot, *screenshot)
	if out, err := shrink.CombinedOutput(); err != nil {
		t.Fatalf("pngquant: %v\n%s", err, out)
	}
}
