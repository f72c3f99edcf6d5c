package clienttest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// The task meet ends only when 30 of its jobs run at the same time.
const (
	pythonOptionsWorker = `
import asyncio, os
from magne_actors import Worker, current
worker, arrived = Worker(concurrency=30), []
@worker.task
async def meet():
    arrived.append(1)
    while len(arrived) < 30:
        await asyncio.sleep(0.01)
@worker.task(timeout=0.1)
async def hang():
    await asyncio.Event().wait()
@worker.task
def crash(row):
    os._exit(1)
@worker.on_failure(crash)
def crashed(row):
    print("hook", row, current().failure.reason)
@worker.task
def second(*, word):
    assert current().last_attempt
    return f"{word} {current().attempt}"
worker.run()
`
	nodeOptionsWorker = `
const { once } = require('node:events')
const { Worker, current } = require(process.env.SDK)
const worker = new Worker({ concurrency: 30 }), arrived = []
worker.task('meet', () => new Promise((resolve) => arrived.push(resolve) === 30 && arrived.forEach((f) => f())))
worker.task('hang', () => once(current().signal, 'abort').then(() => current().signal.throwIfAborted()), { timeout: 0.1 })
worker.task('crash', () => process.exit(1))
worker.onFailure('crash', (row) => console.log('hook', row, current().failure.reason))
worker.task('second', ({ word }) => {
  if (!current().lastAttempt) throw new Error('not yet')
  return word + ' ' + current().attempt
})
worker.run()
`
)

func TestConcurrencyTimeoutsAndFailureHooks(t *testing.T) {
	for program, source := range map[string]string{"python3": pythonOptionsWorker, "node": nodeOptionsWorker} {
		t.Run(program, func(t *testing.T) {
			testenv.Integration(t)
			t.Parallel()
			file := filepath.Join(t.TempDir(), "worker")
			if err := os.WriteFile(file, []byte(source), 0o600); err != nil {
				t.Fatal(err)
			}
			app := instance.Start(t, instance.Setup{Env: sdks(t), Pools: fmt.Sprintf(`work: {mode: process, workers: 1, max_lost: 1,
  retry: {max_attempts: 2}, process: {command: [%s, %q], env_inherit: ["*"]}}`, program, file)})
			app.PublishTo("work", 30, "meet")
			app.Settled("work", 30)
			call := func(code int, args ...string) instance.Result {
				args = append([]string{"publish", "-c", app.Config, "--wait=" + testenv.Timeout.String()}, args...)
				return instance.Command(t, nil, args...).Want(t, code)
			}
			instance.Contains(t, call(0, "second", "--kwarg", "word=attempt").Stdout, "attempt 2")
			instance.Contains(t, call(4, "hang").Stderr, "timeout")
			call(4, "crash", "17")
			app.Says("hook 17 worker_lost")
		})
	}
}
