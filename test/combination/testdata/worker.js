'use strict'
// The Node.js worker. It does what behavior.py and worker.py do for Python.
const fs = require('node:fs')
const path = require('node:path')
const { setTimeout: sleep } = require('node:timers/promises')
const { Discard, Retry, Worker, current } = require(path.join(process.env.SDK, 'node'))

const directory = process.env.SCENARIO_DIR
const journal = fs.openSync(path.join(directory, 'journal'), 'a')

/** @param {string} kind @param {string} key */
const marker = (kind, key) => path.join(directory, `${kind}-${key.replaceAll('/', '_')}`)

/** Creates the file, and reports whether it is new. @param {string} file */
function create(file) {
  const isNew = !fs.existsSync(file)
  fs.writeFileSync(file, '')
  return isNew
}

/** @param {any} spec @param {string} padding @param {unknown} input */
async function run(spec, padding, input) {
  const task = current()
  let key = spec.key
  let round = 1
  while (round < (spec.rounds ?? 1) && fs.existsSync(marker('round', key))) key = `${spec.key}~${++round}`
  /** @param {string} kind @param {object} fields */
  const note = (kind, fields) => {
    const event = {
      kind,
      time: Date.now() * 1000,
      key,
      attempt: task.attempt,
      pid: process.pid,
      instance: Number(process.env.INSTANCE),
      ...fields,
    }
    fs.writeSync(journal, JSON.stringify(event) + '\n')
  }
  note('start', {
    body: padding.length,
    header: (task.headers.padding ?? '').length,
    tenant: task.headers.tenant,
    input,
  })
  let action = spec.plan[Math.min(task.attempt, spec.plan.length) - 1]
  if (action.endsWith('-once')) action = create(marker('once', key)) ? action.replace('-once', '') : 'ok'

  if (spec.suspend) {
    const instance = spec.suspend[Number(process.env.INSTANCE)]
    process.kill(instance, 'SIGSTOP')
    await sleep(60) // long enough for the worker to read its pipe again
    process.kill(instance, 'SIGCONT')
  }

  const options = action === 'ignore-cancel' ? {} : { signal: task.signal }
  try {
    if (spec.ms) await sleep(spec.ms, null, options)
    while (
      action === 'hang' ||
      action === 'ignore-cancel' ||
      (action === 'wait' && !fs.existsSync(marker('release', key)))
    ) {
      await sleep(20, null, options)
    }
  } catch {
    note('end', { result: 'interrupted' })
    throw task.signal.reason
  }

  note('end', { result: action === 'wait' ? 'ok' : action })
  if (action === 'crash') process.kill(process.pid, 'SIGKILL')
  if (action === 'fail') throw new Error(key)
  if (action === 'discard') throw new Discard(key)
  if (action === 'snooze') throw new Retry(key, { after: 0.05 })
  if (spec.rounds) create(marker('round', key))
  for (const child of spec.children ?? []) {
    task.options({ delay: (child.delay_ms ?? 0) / 1000 }).send('run', child, 'x'.repeat(child.body ?? 0), null)
  }
  if (round < (spec.rounds ?? 1)) task.options({ id: spec.key }).send('run', spec, '', null)
  return key
}

const worker = new Worker({ concurrency: Number(process.env.CONCURRENCY) })
worker.task('run', run)
worker.task('on_event', (/** @type {any} */ event) => run(event.arguments[0], event.arguments[1], null))
worker.run()
