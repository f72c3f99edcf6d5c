package e2e_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// TestProcessReloadWait prints how long short jobs wait to start, before and during a rolling reload, while a
// long job occupies the other worker. It fails only if they wait for the long job.
func TestProcessReloadWait(t *testing.T) {
	t.Parallel()
	mark, record, end := newMark(t), filepath.Join(t.TempDir(), "record"), filepath.Join(t.TempDir(), "end")
	a := instance.Start(t, instance.Setup{Pools: workers(t, "p", mark, fmt.Sprintf(`, RECORD: %q, GENERATION: "one"`, record), "workers: 2\nstart_timeout: 60s")})
	b := instance.Dial(t, "amqp://guest:guest@"+a.Listen+"/")
	b.Task("p", "wait", strconv.Quote(end))
	a.UntilNode("router:p", "the long task runs", func(n *supervisor.Node) bool { return instance.Number(n.Running) == 1 })

	quiet, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	before := shortTasks(b, record, 0, quiet.Done())
	a.Rewrite(`GENERATION: "one"`, `GENERATION: "two"`)
	reload := instance.Spawn(t, a.Dir, nil, nil, "reload", "--socket", a.Socket)
	during := shortTasks(b, record, len(before), reload.Exited)
	if code := reload.Wait(); code != 0 {
		t.Errorf("reload: exit code %d: %s", code, reload.Stderr)
	}
	for when, waits := range map[string][]time.Duration{"before": before, "during": during} {
		slices.Sort(waits)
		t.Logf("%s the rolling reload: %d short tasks waited %v at most, half of them less than %v", when, len(waits), waits[len(waits)-1], waits[len(waits)/2])
	}
	if err := os.WriteFile(end, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	a.Empty("p")
	if n := b.Ready(instance.Dead("p")); n != 0 {
		t.Errorf("%d dead letters: the long task was lost", n)
	}
	a.Stop()
	noneMarked(t, mark)
}

// shortTasks publishes one each 10 ms, and returns how long each has waited by the
// record, of which it leaves out what was there before.
func shortTasks(r *instance.Queues, record string, skip int, until <-chan struct{}) (waits []time.Duration) {
	r.T.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	sent := 0
	for more := true; more; sent++ {
		r.Task("p", "late", fmt.Sprintf("%.6f", float64(time.Now().UnixMicro())/1e6))
		select {
		case <-tick.C:
		case <-until:
			more = false
		}
	}
	var lines []string
	testenv.Eventually(r.T, "the short tasks are done beside the long one", func() (bool, any) {
		text, _ := os.ReadFile(record) // not there before the first one
		lines = strings.Fields(string(text))
		return len(lines) == skip+sent, len(lines) - skip
	})
	for _, line := range lines[skip:] {
		us, err := strconv.Atoi(line)
		if err != nil {
			r.T.Fatal(err)
		}
		waits = append(waits, time.Duration(us)*time.Microsecond)
	}
	return waits
}
