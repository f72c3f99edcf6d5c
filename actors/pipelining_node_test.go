package actors

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// nodeWorker has the tasks of pythonWorker that the tests of pipelining need. %s is the body of gate.
const nodeWorker = `
const fs = require('node:fs')
const worker = new (require(process.argv[1]).Worker)()
worker.task('ignore', async () => {})
worker.task('suicide', () => process.kill(process.pid, 'SIGKILL'))
worker.task('gate', (fifo) => %s)
worker.run()
`

func nodeRig(t *testing.T, gate string) *rig {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux can take tasks back from a pipe")
	}
	sdk, err := filepath.Abs("../sdk/node")
	if err != nil {
		t.Fatal(err)
	}
	r, _ := processRig(t, func(p *Pool) {
		pipelined(p)
		p.Process.Spec.Command = []string{testenv.Program(t, "node"), "-e", fmt.Sprintf(nodeWorker, gate), sdk}
		p.Process.Spec.Env = os.Environ()
	})
	r.soon("both are up", func() bool { return r.stats().Workers == 2 })
	if got := r.system.pools.all()[0].workers.all()[0].slot.Ahead(); got != 48 {
		t.Fatalf("got room for %d tasks in the pipe, want 48", got)
	}
	return r
}

func TestNothingWaitsBehindALongNodeTask(t *testing.T) {
	for name, gate := range map[string]string{
		"that awaits":                "fs.promises.readFile(fifo)",
		"that blocks the event loop": "fs.readFileSync(fifo)",
	} {
		t.Run(name, func(t *testing.T) {
			r := nodeRig(t, gate)
			r.burst("a", 2000)
			end := r.longTask("long")
			r.burst("b", 200)
			r.soon("all but one are done", func() bool { s := r.stats(); return s.Acked == 2200 && s.InFlight == 1 && s.Running == 1 })
			end()
			r.ranOnce(2201)
		})
	}
}

// The tasks that wait in the pipe of a Node.js worker are not blamed for its crash.
func TestOnlyTheRunningNodeTaskIsLost(t *testing.T) {
	r := nodeRig(t, "null")
	r.burst("a", 2000)
	r.task("killer", "suicide", "")
	r.burst("b", 200)
	r.soon("all are settled", func() bool { s := r.stats(); return s.Acked == 2200 && s.DeadLettered == 1 && s.InFlight == 0 })
	if s := r.stats(); s.Delivered > 2200+3 {
		t.Errorf("got %+v, want only the crashing job to be delivered again", s)
	}
	r.expect(r.finish())
}
