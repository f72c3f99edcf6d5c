'use strict'
// The tasks whose jobs make.sh begins with a release, and a test finishes with today's code.
// Each result says which of the two has produced it.

const { Worker, current } = require(`${process.env.SDK}/magne-worker.js`)

const DAYS_300 = 300 * 86400
const worker = new Worker()
const work = (what) => `${process.env.CODE ?? 'old'} ${what}`
let scans = 0

worker.task('mail', (text) => work(text))
worker.task('scan', (library) => work(`scan ${++scans} of ${library}`))

/** Defines a task in which a wait for "paid" loses to one for "skip". After "next", the task waits for "paid" again. */
function raceTask(name, race) {
  async function run() {
    const t = current()
    const events = []
    await race(t, events)
    events.push(await t.step('remind', () => work('reminder')))
    await t.waitFor('next', DAYS_300)
    events.push(await t.waitFor('paid', DAYS_300))
    events.push(await t.step('ship', () => work('shipment')))
    return events.join(', ')
  }
  worker.task(name, run, { durable: true })
}

raceTask('abort', async (t, events) => {
  const controller = new AbortController()
  const pay = async () => await t.waitFor('paid', DAYS_300, { signal: controller.signal })
  const payment = pay()
  await Promise.race([payment, t.waitFor('skip', DAYS_300)])
  controller.abort()
  events.push(await payment.catch((e) => e.name))
})

raceTask('plain', (t) => Promise.race([t.waitFor('paid', DAYS_300), t.waitFor('skip', DAYS_300)]))

raceTask('convert', (t) => Promise.race([t.waitFor('paid', DAYS_300).then(() => 'paid'), t.waitFor('skip', DAYS_300)]))

raceTask('consume', (t, events) => {
  const note = (payment) => {
    events.push(`noted ${payment}`)
  }
  return Promise.race([t.waitFor('paid', DAYS_300).then(note), t.waitFor('skip', DAYS_300)])
})

worker.run()
