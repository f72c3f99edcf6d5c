'use strict'
// The tasks of tasks_test.go. The argument is the concurrency.
const { AsyncResource } = require('node:async_hooks')
const fs = require('node:fs')
const { setTimeout: pause } = require('node:timers/promises')

const { Worker, current } = require(`${process.env.SDK}/node`)
const worker = new Worker({ concurrency: Number(process.argv[2]) })
const note = (path, line) => fs.appendFileSync(path, `${line}\n`)

async function work(path, reaction, size) {
  const t = current()
  let waits = !fs.existsSync(path)
  note(path, `attempt ${t.attempt}`)
  if (waits && reaction === 'outlasts') {
    await pause(4200)
    waits = false
  }
  let isTold = false
  if (waits) t.signal.addEventListener('abort', () => (isTold = true))
  while (waits && !fs.existsSync(`${path}.go`)) {
    await pause(50)
    if (!isTold) continue
    if (reaction === 'returns' && t.signal.aborted) return 'partial'
    if (reaction === 'raises') t.signal.throwIfAborted()
    waits = reaction === 'hangs'
  }
  note(path, 'finished')
  return 'x'.repeat(size)
}

let inFirstJob // calls a function in the context of the first job, as a shared limiter does

worker.task('parent', (path, reaction, size) => {
  const t = current()
  note(path, `attempt ${t.attempt}`)
  inFirstJob ??= AsyncResource.bind((f) => f())
  const isLate = reaction === 'calls-current-late' && t.attempt === 1
  inFirstJob(() => (isLate ? current() : t).send('note', path, 'child'))
  return 'x'.repeat(size)
})
worker.task('note', note)
worker.task('plain', work)
worker.task('step', (...args) => current().step('work', () => work(...args)), { durable: true })
worker.onFailure('step', async (path) =>
  note(path, 'work' in (await current().results()) ? 'recorded' : 'not recorded'),
)
worker.run()
