'use strict'
// The worker of TestDurableSteps. durable.py has the same tasks.
const { randomBytes } = require('node:crypto')
const fs = require('node:fs')
const { setTimeout: sleep } = require('node:timers/promises')
const programs = require('./programs')
const sdk = require(`${process.env.SDK}/node`)

const { WaitTimeout, Worker, current, job } = sdk
const journal = fs.openSync(`${process.env.SCENARIO_DIR}/steps`, 'a')
const worker = new Worker({ concurrency: Number(process.env.CONCURRENCY) })

function note(event, step, value) {
  fs.writeSync(journal, `${event} ${current().jobId} ${step} ${value}\n`)
  return value
}

/** Runs a step whose value no other run of it has. */
async function step(name) {
  note('got', name, await current().step(name, () => sleep(15, note('ran', name, randomBytes(6).toString('hex')))))
}

worker.task('order', async (n, timeout) => {
  const t = current()
  await step('charge')
  await t.sleep('pause', (n % 10) / 10)
  const by = await t
    .waitFor('approved', timeout)
    .catch((e) => (e instanceof WaitTimeout ? 'nobody' : Promise.reject(e)))
  const labels = await t.gather('labels', [job('label', n), job('label', n + 1)], 3600)
  await step('ship')
  return [by, ...labels.map(({ result }) => result)]
})
worker.task('label', async (n) => {
  await step('print')
  return 2 * n
})
// Files count the failures, because the next attempt may run in another process.
programs.register(sdk, worker, (name, failures = 0, error = undefined) => {
  for (let n = 0; n < failures; n++) {
    if (
      fs.mkdirSync(`${process.env.SCENARIO_DIR}/${current().jobId.replaceAll('/', '-')}-${name}-${n}`, {
        recursive: true,
      })
    ) {
      throw error
    }
  }
  return sleep(15, note('ran', name, randomBytes(6).toString('hex')))
})
worker.run()
