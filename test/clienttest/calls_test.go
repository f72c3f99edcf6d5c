package clienttest_test

import (
	"cmp"
	"path/filepath"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Each caller gets its own result, the task's error, or a timeout.
func TestCalls(t *testing.T) {
	t.Parallel()
	needModule(t, "pika")
	env := append(sdks(t), "NODE_PATH="+amqplib(t))
	clients := map[string][]string{
		"python":               {python, "-B", "testdata/calls.py"},
		"python as on Windows": {python, "-B", "testdata/as_on_windows.py", "testdata/calls.py"},
		"node":                 {"node", "testdata/calls.js"},
	}
	pool := "work: {mode: process, workers: 2, queue: QUEUE, process: {command: [" + python + ", -B, " + testenv.File(t, "test/clienttest/testdata/sums.py") +
		"], env: {PYTHONPATH: " + testenv.File(t, "sdk/python") + "}}}"
	want := parse(t, `{
		"sums": [1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20],
		"late": ["TimeoutError", ""], "failed": ["JobFailed", "Discard"], "nothing": null
	}`)
	for name, address := range map[string]func(testing.TB) string{
		"embedded": func(testing.TB) string { return "" },
		"rabbitmq": testenv.RabbitMQ,
		"denying":  func(t testing.TB) string { return testenv.DenyingNode(t).URL },
	} {
		t.Run(name, func(t *testing.T) {
			url, queue := address(t), testenv.Name(t)
			a := instance.Start(t, instance.Setup{URL: url, Pools: strings.Replace(pool, "QUEUE", queue, 1)})
			a.Healthy()
			for language, client := range clients {
				got := script(t, env, append(client, cmp.Or(url, "amqp://guest:guest@"+a.Listen+"/"), queue, filepath.Join(t.TempDir(), "timed-out"))...)
				if diff := gocmp.Diff(want, got); diff != "" {
					t.Errorf("%s (-want +got):\n%s", language, diff)
				}
			}
			a.Stop()
		})
	}
}
