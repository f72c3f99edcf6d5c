'use strict'
// The worker of TestStepsInWorkers. steps.py and goWorker have the same tasks.
const { once } = require('node:events')
const fs = require('node:fs')
const { setTimeout: sleep } = require('node:timers/promises')
const { WaitTimeout, Worker, current, job } = require('../../../sdk/node')

const charges = String(process.env.CHARGES)
const worker = new Worker({ concurrency: Number(process.env.CONCURRENCY) })

worker.task('order', async (amount) => {
  const t = current()
  const charge = async () => {
    await sleep(50)
    fs.appendFileSync(charges, t.jobId + '\n')
    return { amount }
  }
  const [paid] = await Promise.all([t.step('charge', charge), t.sleep('cooling-off', 0.01)])
  await t.waitFor('never', 0).catch((e) => {
    if (!(e instanceof WaitTimeout)) throw e
  })
  const by = await t.waitFor('approved', 3600)
  await t.step('check', () => {
    if (fs.existsSync(charges + '.fail')) throw new Error('the warehouse is closed')
  })
  const [first, second] = await t.gather('labels', [job('label', 1), job('label', 2)], 3600)
  return `${paid.amount} ${by} ${first.result} ${second.result}`
})
worker.task(
  'branches',
  async () => {
    const t = current()
    const printLabels = async () => {
      const [label] = await t.gather('labels', [job('label', 2)], 3600)
      const error = await t
        .step(
          'print',
          () => {
            throw new Error('no paper')
          },
          { retry: { maxAttempts: 2, initial: 0.01 } },
        )
        .catch((e) => e)
      await t.waitFor('printed', 3600)
      return `${label.result} ${error.message}`
    }
    return (await Promise.all([t.waitFor('approved', 3600), printLabels()])).join(' ')
  },
  { durable: true },
)
worker.task('label', (n) => 10 * n)
worker.task('large', async (size) => (await current().step('large', () => 'é'.repeat(size))).length)
worker.task('hang', () =>
  current().step('hang', async () => {
    current().progress(1)
    await once(current().signal, 'abort')
    throw current().signal.reason
  }),
)
worker.task('misuse', async (how) => {
  const t = current()
  await t.step('a', () => (how === 'json' ? new Map() : how === 'send' ? t.send('label', 1) : undefined))
  await t.step('a', () => {})
})
worker.run()
