package clienttest_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestResultsArriveWholeOrAreReported(t *testing.T) {
	t.Parallel()
	t.Run("python", func(t *testing.T) {
		t.Parallel()
		testResults(t, testenv.Conda(t, "python-new", "python3"), "worker.py")
	})
	t.Run("node", func(t *testing.T) {
		t.Parallel()
		testResults(t, testenv.Program(t, "node"), "worker.js")
	})
}

func testResults(t *testing.T, program, file string) {
	a := instance.Start(t, instance.Setup{
		Env: sdks(t),
		Top: fmt.Sprintf("store: {url: %q}", "sqlite:"+filepath.Join(t.TempDir(), "jobs.db")),
		Pools: fmt.Sprintf("work: {store: true, mode: process, workers: 2, process: {command: [%q, %q], env_inherit: [PATH, SDK, PYTHONPATH]}}",
			program, testenv.File(t, "test/clienttest/testdata/results/"+file)),
	})
	call := func(args ...string) string {
		t.Helper()
		return strings.Join(strings.Fields(a.Look(0, append([]string{"publish", "--wait"}, args...)...)), "")
	}
	if got := strings.ReplaceAll(call("embed"), "1.0", "1"); got != `{"vector":[1,2.5]}` {
		t.Errorf("got %s, want the vector as an array", got)
	}
	if got := call("parent"); got != `[70000,"StepError"]` {
		t.Errorf("got %s, want the size of one result, and an error for the one above max_body", got)
	}
	a.PublishTo("work", 3, "unencodable")
	a.PublishTo("work", 1, "text", "20000000")

	want := control.DroppedResults{"text": 2, "unencodable": 3}
	testenv.Eventually(t, "status has the counts", func() (bool, any) {
		pools := instance.Decode[control.Status](t, a.Look(0, "status", "-o", "json")).Pools
		return slices.ContainsFunc(pools, func(p control.PoolWork) bool { return cmp.Equal(p.DroppedResults, want) }), pools
	})
	instance.Contains(t, a.Look(0, "status", "--strict"), "Dropped results: 3 of unencodable, 2 of text.")
	instance.Contains(t, a.Look(0, "logs", "work"), "the result has 2000002 bytes, the pool's max_body is 1048576")
	a.Stop()
	log := a.Stderr.String()
	for text, want := range map[string]int{
		"its result is dropped":     2,
		"what it returned":          0,
		"a progress message is cut": 1,
	} {
		if got := strings.Count(log, text); got != want {
			t.Errorf("got %d lines with %q, want %d:\n%s", got, text, want, log)
		}
	}
}
