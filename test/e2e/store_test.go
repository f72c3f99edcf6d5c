package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestStoreWithAWorkerProcess follows a Python task through the default store. The instance has two
// replicas, so the control API is served by a process that runs no jobs.
func TestStoreWithAWorkerProcess(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{Top: "processes: 2", Pools: fmt.Sprintf(
		"work: {store: true, mode: process, process: {command: [%q, -B, %q], env: {PYTHONPATH: %q}}}",
		testenv.Program(t, "python3"), testenv.File(t, "test/e2e/testdata/store_worker.py"), testenv.File(t, "sdk/python"))})
	gate, jobs := filepath.Join(t.TempDir(), "gate"), control.Client{Socket: a.Socket}.Jobs()
	publish := func(words ...string) instance.Result {
		return instance.CommandIn(t, a.Dir, nil, nil, append([]string{"publish", "--socket", a.Socket, "--id", "export-1"}, words...)...)
	}
	publish("export", strconv.Quote(gate)).Want(t, 0)
	testenv.Eventually(t, "the record has the progress", func() (bool, any) {
		r, err := jobs.Get(t.Context(), "export-1")
		return r.Progress != nil && *r.Progress == jobstore.Progress{Percent: 40, Message: "page 4"}, fmt.Sprint(r, err)
	})
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the record has the result", func() (bool, any) {
		r, err := jobs.Get(t.Context(), "export-1")
		return r.State == jobstore.Done && len(r.Result) > 0, fmt.Sprint(r, err)
	})
	if err := os.Remove(gate); err != nil { // a second run would now hang
		t.Fatal(err)
	}
	instance.Contains(t, publish("--wait", "export", strconv.Quote(gate)).Want(t, 0).Stdout, `"pages"`)
}
