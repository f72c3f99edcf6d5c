package e2e_test

import (
	"database/sql"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

var screenshot = flag.String("screenshot", "", "the `file` for the README's picture of the web UI")

const screenshotWorker = `
import time
from magne_actors import Worker
worker = Worker(concurrency=20)

@worker.task
def render_invoice(): time.sleep(4)

@worker.task
def sync_crm(): {}["vat_id"]

@worker.task
def send_receipt(): time.sleep(0.06)

@worker.task
def resize_image(): time.sleep(0.8)

worker.run()
`

// addSampleDay writes the done jobs of a task for the last 24 hours, with fewer of them at night.
func addSampleDay(t *testing.T, db *sql.DB, task string, jobs int, takes time.Duration) {
	t.Helper()
	_, err := db.Exec(`WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < ?2)
		INSERT INTO magne_job (id, state, version, claim, queue, task, attempt, started, updated)
		SELECT ?1 || i, 'done', 2, i, 'shop', ?1, 1, t - ?3, t FROM (SELECT i, ?4 - i * 86400000 / ?2 AS t FROM n)
		WHERE abs(random() % 100) < 58 + 42 * cos(6.28 * i / ?2)`, task, jobs, takes.Milliseconds(), time.Now().UnixMilli())
	if err != nil {
		t.Fatal(err)
	}
}

// TestPageScreenshot takes a picture of the first page. The past is sample data, and the newest jobs really run.
func TestPageScreenshot(t *testing.T) {
	if *screenshot == "" {
		t.Skip("run by hand: scripts/screenshot.sh")
	}
	pool := fmt.Sprintf("{store: true, mode: process, workers: 2, shutdown: 1s, retry: {max_attempts: 20, initial: 10m, max: 1h}, process: {command: [%q, -B, -c, %q], env: {PYTHONPATH: %q}}}",
		testenv.Program(t, "python3"), screenshotWorker, testenv.File(t, "sdk/python"))
	a := instance.Start(t, instance.Setup{Pools: "shop: " + pool, Top: "shutdown: 1s\nfleet: {name: worker-1}", Env: []string{"TZ=UTC"}})
	db, err := database.Open("sqlite:"+filepath.Join(a.Data(), "jobs.db"), database.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	addSampleDay(t, db, "render_invoice", 3000, 213*time.Millisecond)
	addSampleDay(t, db, "sync_crm", 1500, 95*time.Millisecond)
	addSampleDay(t, db, "send_receipt", 9000, 62*time.Millisecond)
	addSampleDay(t, db, "resize_image", 600, 810*time.Millisecond)
	a.Look(0, "publish", "-n", "50", "render_invoice")
	a.Look(0, "publish", "-n", "37", "sync_crm")
	v := visit{Browser: browser.Start(t), t: t, app: a}
	ui := v.openUI()
	v.Screen(1300, 600, "light")
	for range 25 { // a warning needs over a minute
		a.Look(0, "publish", "-n", "20", "send_receipt")
		a.Look(0, "publish", "resize_image")
		a.Look(0, "publish", "--wait", "render_invoice")
	}
	v.Sees("Failing since")
	height, _ := strconv.Atoi(v.Eval("document.querySelector('footer').offsetTop"))
	v.Screen(1300, height, "light")
	v.Screenshot(*screenshot)
	ui.Stop()
	// A palette makes the file less than half as large.
	shrink := exec.CommandContext(t.Context(), testenv.Program(t, "pngquant"), "--force", "--output", *screenshot, *screenshot)
	if out, err := shrink.CombinedOutput(); err != nil {
		t.Fatalf("pngquant: %v\n%s", err, out)
	}
}
