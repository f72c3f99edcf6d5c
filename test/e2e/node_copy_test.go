package e2e_test

import (
	"fmt"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// The two arguments are the modules that provide Worker, and the other names.
const nodeCopyWorker = `
const { Worker } = require(%q)
const { Discard, Retry, current } = require(%q)

const worker = new Worker()
worker.task('refuse', () => {
  throw new Discard('not today')
})
let postponed = false
worker.task('postpone', () => {
  if (postponed) return 'attempt ' + current().attempt
  postponed = true
  throw new Retry('not yet', { after: 0.01 })
})
worker.task('order', async (n) => {
  const doubled = await current().step('double', () => 2 * n)
  await current().sleep('pause', 0.01)
  return current().jobId + ' has ' + doubled
}, { durable: true })
worker.run()
`

func TestANodeFileThatWasCopiedEarlierStillRuns(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "node")
	const commit = "4ffb53d9" // 0.11.0, the last release whose init has copied the file
	single, err := instance.Prepare(testenv.File(t, "."), testenv.Program(t, "git"), "show", commit+":sdk/node/magne-worker.js").Output()
	if err != nil {
		t.Skipf("this clone lacks the commit %s; `git fetch --unshallow` gets it", commit)
	}
	for name, from := range map[string]struct{ worker, others string }{
		"alone":                   {"./magne-worker", "./magne-worker"},
		"Worker from the file":    {"./magne-worker", "magne-actors"},
		"Worker from the package": {"magne-actors", "./magne-worker"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newProject(t, sourceProgram{file: "worker.js", text: fmt.Sprintf(nodeCopyWorker, from.worker, from.others)})
			p.appendTo("magne-worker.js", string(single))
			p.appendTo("magne.yaml", "version: 1\npools: {work: {program: worker.js, workers: 1}}\n")
			p.run()
			instance.Contains(t, p.command(0, "publish", "--wait", "--id", "one", "order", "21"), "one has 42")
			instance.Contains(t, p.command(0, "publish", "--wait", "postpone"), "attempt 1")
			instance.Contains(t, p.command(4, "publish", "--wait", "refuse"), "not today")
			p.Stop()
		})
	}
}
