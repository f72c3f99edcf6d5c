'use strict'
// The tasks of tasks_test.go. The argument is the concurrency.
const fs = require('node:fs')
const { setTimeout: pause } = require('node:timers/promises')

const { Worker, current } = require(`${process.env.SDK}/node`)
const worker = new Worker({ concurrency: Number(process.argv[2]) })
const note = (path, line) => fs.appendFileSync(path, `${line}\n`)

async function work(path, reaction, size) {
  const { signal, attempt } = current()
  let waits = !fs.existsSync(path)
  note(path, `attempt ${attempt}`)
  while (waits && !fs.existsSync(`${path}.go`)) {
    await pause(50)
    if (!signal.aborted) continue
    if (reaction === 'returns') return 'partial'
    if (reaction === 'raises') signal.throwIfAborted()
    waits = reaction === 'hangs'
  }
  note(path, 'finished')
  return 'x'.repeat(size)
}

worker.task('plain', work)
worker.task('step', (...args) => current().step('work', () => work(...args)), { durable: true })
worker.onFailure('step', async (path) =>
  note(path, 'work' in (await current().results()) ? 'recorded' : 'not recorded'),
)
worker.run()
