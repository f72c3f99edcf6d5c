'use strict'
// A worker whose task sends a job on its own connection. See TestSendingDuringAnOutage.
const fs = require('node:fs')
const { setTimeout: sleep } = require('node:timers/promises')
const { Jobs, Worker } = require(process.env.SDK)

const jobs = new Jobs(process.env.BROKER, { queue: process.env.CHILDREN, timeout: 1 })
// The second run must not depend on the load.
const patient = new Jobs(process.env.BROKER, { queue: process.env.CHILDREN, timeout: 60 })
const worker = new Worker({ concurrency: 2 })

async function step(name, gate) {
  fs.writeFileSync(`${name}-${gate}`, '')
  while (!fs.existsSync(gate)) await sleep(20)
}

worker.task('parent', async (name) => {
  const lastGate = name.split('-')[1]
  await step(name, 'cut')
  try {
    await (fs.existsSync(`${name}-${lastGate}`) ? patient : jobs).send('child', name)
  } catch (cause) {
    await step(name, lastGate)
    throw new Error('no child', { cause })
  }
})
worker.run()
