package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestBatchedCallThatHangs: the first call hangs, and its job has no timeout. The process is replaced, and the job
// succeeds in the new one.
func TestBatchedCallThatHangs(t *testing.T) {
	t.Parallel()
	for program, source := range map[string]string{
		"python3": `import os, sys, threading
sys.dont_write_bytecode = True
sys.path.insert(0, sys.argv[1] + "/python")
from magne_actors import Worker, batched
worker = Worker(concurrency=4)
is_first = not os.path.exists(__file__ + ".hung")
@batched(4, timeout=0.1 if is_first else 600)
def answer(items):
    if is_first:
        open(__file__ + ".hung", "w").close()
        threading.Event().wait()
    return ["replaced" for _ in items]
@worker.task(retry=5)
async def ask():
    return await answer(None)
worker.run()
`,
		"node": `const fs = require('node:fs')
const { Worker, batched } = require(process.argv[2] + '/node')
const worker = new Worker({ concurrency: 4 })
const isFirst = !fs.existsSync(__filename + '.hung')
const answer = batched(4, (items) => {
  if (!isFirst) return items.map(() => 'replaced')
  fs.writeFileSync(__filename + '.hung', '')
  return new Promise(() => {})
}, { timeout: isFirst ? 0.1 : 600 })
worker.task('ask', () => answer(null), { retry: 5 })
worker.run()
`,
	} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "worker")
			if err := os.WriteFile(file, []byte(source), 0o600); err != nil {
				t.Fatal(err)
			}
			command, err := json.Marshal([]string{testenv.Program(t, program), file, testenv.File(t, "sdk")})
			if err != nil {
				t.Fatal(err)
			}
			a := instance.Start(t, instance.Setup{Pools: fmt.Sprintf("work: {mode: process, workers: 1, start_timeout: 2m, process: {command: %s}}", command)})
			instance.Contains(t, a.Look(0, "publish", "--wait", "ask"), "replaced")
		})
	}
}
