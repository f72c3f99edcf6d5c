//go:build linux

package contract

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// mostJobs is the greatest number of jobs in a case.
const mostJobs = 14

// kind is a kind of worker.
type kind struct {
	name    string
	mode    string
	command string // a program and its arguments; the first argument is a file in testdata, except for Go
	sdk     string // the directory of the SDKs, if they are not those of this commit

	inProgram  bool // its tasks run inside a Go program
	concurrent bool // one worker runs several jobs
	steps      bool // it has durable steps
	cutOff     bool // nothing that its task does after the stop reaches the instance
}

func kinds() []kind {
	many := fmt.Sprint(" ", mostJobs)
	return []kind{
		{name: "goroutines", mode: "coroutine", inProgram: true, concurrent: true, steps: true},
		{name: "threads", mode: "thread", inProgram: true, steps: true},
		{name: "go", mode: "process", command: "go worker", concurrent: true, steps: true},
		{name: "node", mode: "process", command: "node worker.js" + many, concurrent: true, steps: true},
		{name: "shell", mode: "process", command: "sh worker.sh", cutOff: true},
		{name: "python", mode: "process", command: "python3 worker.py plain 1", steps: true},
		{name: "python-threads", mode: "process", command: "python3 worker.py threads" + many, concurrent: true, steps: true},
		{name: "python-asyncio", mode: "process", command: "python3 worker.py asyncio" + many, concurrent: true, steps: true},
		{name: "oneshot", mode: "oneshot", command: "sh worker.sh oneshot"},
		{name: "http", mode: "coroutine", concurrent: true, cutOff: true},
	}
}

func (k kind) hasProcess() bool { return k.mode == "process" }

// settings returns the keys of a pool whose workers each run so many jobs at a time.
func (k kind) settings(t *testing.T, slots int) string {
	t.Helper()
	switch {
	case k.hasProcess():
		return fmt.Sprintf("mode: process, concurrency: %d, pipeline: %[1]d, start_timeout: 1m, %s", slots, k.processSettings(t))
	case k.inProgram:
		return fmt.Sprintf("mode: %s, slots: %d", k.mode, slots)
	case k.command != "":
		return "mode: oneshot, " + k.processSettings(t)
	}
	server := httptest.NewServer(http.HandlerFunc(serveWork))
	t.Cleanup(server.Close)
	return fmt.Sprintf("slots: %d, tasks: {plain: {http: {url: %q}}}", slots, server.URL)
}

func (k kind) processSettings(t *testing.T) string {
	t.Helper()
	words := strings.Fields(k.command)
	if words[0] == "go" {
		words[0] = testBinary(t)
	} else {
		words[0] = testenv.Program(t, words[0])
		words[1] = testenv.File(t, "test/contract/testdata/"+words[1])
	}
	sdk := cmp.Or(k.sdk, testenv.File(t, "sdk"))
	return fmt.Sprintf(`process: {command: ["%s"], env_inherit: ["*"], env: {SDK: %q, PYTHONPATH: %q}}`, strings.Join(words, `", "`), sdk, sdk+"/python")
}

func testBinary(t *testing.T) string {
	t.Helper()
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return path
}
