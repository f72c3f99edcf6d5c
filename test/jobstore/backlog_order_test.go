package jobstore

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// orderedApp runs testdata/ordered.py.
type orderedApp struct {
	*instance.App
	t     *testing.T
	setup instance.Setup
}

func TestInterruptedJobsOfOrderedKeysRunAgainFirst(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, interrupt := range map[string]func(*orderedApp){
		"a graceful shutdown": func(o *orderedApp) {
			o.Stop()
			o.Again(o.t, o.setup)
		},
		"a kill": func(o *orderedApp) {
			o.Kill()
			o.Again(o.t, o.setup)
		},
		"a reload": func(o *orderedApp) {
			o.Rewrite("store: true", "store: true, max_body: 2MiB") // this change restarts the pool
			o.Look(0, "reload")
		},
		"a worker crash": func(o *orderedApp) {
			if err := must(os.FindProcess(o.PIDs()[0]))(o.t).Kill(); err != nil {
				o.t.Fatal(err)
			}
		},
	} {
		for _, queueType := range []string{"embedded", "classic", "quorum"} {
			t.Run(name+"/"+queueType, func(t *testing.T) {
				if queueType == "classic" {
					testenv.Extended(t)
				}
				t.Parallel()
				o := startOrderedApp(t, queueType)
				o.startHangingJobs()
				interrupt(o)
				o.wantStarts(map[string]string{"whole": "0012", "stored": "0012", "leased": "0112", "prefetched": "0012"})
			})
		}
	}
}

// startOrderedApp uses PostgreSQL with a quorum queue of RabbitMQ, and otherwise SQLite.
func startOrderedApp(t *testing.T, queueType string) *orderedApp {
	// The lease outlasts the permits of a killed instance, which would otherwise hide that a job cannot start yet.
	s := instance.Setup{Top: sqliteStore(t, "lease: 35s")}
	if queueType != "embedded" {
		_, s.URL = testenv.SharedNode(t).VirtualHost(t)
	}
	more := ""
	if queueType == "classic" {
		more = "priorities: 1, queue_arguments: {x-queue-type: classic},"
	}
	if queueType == "quorum" {
		s.Top = fmt.Sprintf("store: {url: %q, lease: 35s}", testenv.StartPostgres(t).URL)
	}
	s.Top += "\nshutdown: 100ms"
	s.Pools = fmt.Sprintf(`work: {store: true, mode: process, workers: 1, concurrency: 8, timeout: 20m, shutdown: 100ms, start_timeout: 2m,
  %s process: {command: [%s, %s], env: {PYTHONPATH: %q, PYTHONDONTWRITEBYTECODE: "1"}}}`,
		more, testenv.Program(t, "python3"), testenv.File(t, "test/jobstore/testdata/ordered.py"), testenv.File(t, "sdk/python"))
	return &orderedApp{instance.Start(t, s), t, s}
}

// send sends the jobs 0, 1 and so on of a key.
func (o *orderedApp) send(task, key string, modes ...string) {
	var lines strings.Builder
	for i, mode := range modes {
		fmt.Fprintf(&lines, "[%q, %d, %q]\n", key, i, mode)
	}
	instance.Command(o.t, strings.NewReader(lines.String()), "publish", "-c", o.Config, "--from", "-", task).Want(o.t, 0)
}

// startHangingJobs leaves one job of each key running. The later jobs of "prefetched" have just arrived, and
// all others are stored. The running job of "leased" has come from the store.
func (o *orderedApp) startHangingJobs() {
	o.send("whole_task", "whole", "hangs", "", "")
	o.send("per_key", "stored", "hangs", "", "")
	o.send("per_key", "leased", "waits", "hangs", "")
	awaitRecords(o.t, o.App, jobstore.Filter{State: jobstore.Waiting}, 6)
	if err := os.WriteFile(filepath.Join(o.Dir, "continue"), nil, 0o600); err != nil {
		o.t.Fatal(err)
	}
	awaitRecords(o.t, o.App, jobstore.Filter{State: jobstore.Done}, 1)
	o.send("per_key", "prefetched", "hangs", "", "")
	o.wantStarts(map[string]string{"whole": "0", "stored": "0", "leased": "01", "prefetched": "0"})
}

// wantStarts waits for that many starts, and compares the numbers of the started jobs of each key.
func (o *orderedApp) wantStarts(want map[string]string) {
	o.t.Helper()
	var got map[string]string
	testenv.Eventually(o.t, "the jobs have started", func() (bool, any) {
		got = o.starts()
		for key := range want {
			if len(got[key]) < len(want[key]) {
				return false, got
			}
		}
		return true, got
	})
	if diff := cmp.Diff(want, got); diff != "" {
		o.t.Fatalf("-want +got:\n%s", diff)
	}
}

func (o *orderedApp) starts() map[string]string {
	text, _ := os.ReadFile(filepath.Join(o.Dir, "starts")) // it is missing until the first start
	all := map[string]string{}
	for line := range strings.Lines(string(text)) {
		key, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		all[key] += number
	}
	return all
}
