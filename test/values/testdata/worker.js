'use strict'
// Tasks that pass on a value. With JSON texts as arguments, it prints what they return on the fake.
const { Jobs, Worker, current, job } = require(process.env.SDK)
const { decode, stringify } = require(`${process.env.SDK}/worker/encoding.js`)

const worker = new Worker()

worker.task('echo', (value) => value)

worker.task(
  'step',
  async (value) => {
    const recorded = await current().step('keep', () => value)
    const [member] = await current().gather('pass', [job('echo', recorded)], 3600)
    return member.result
  },
  { durable: true },
)

worker.task('signal', () => current().waitFor('value', 3600), { durable: true })

worker.task('event', ({ id, value }) => current().options({ id }).send('echo', value))

async function runOnFake(texts) {
  for (const text of texts) {
    const jobs = Jobs.fake({ queue: 'node', worker })
    const value = decode(text)
    const waiting = await jobs.send('signal')
    await jobs.signal(waiting, 'value', value)
    console.log(stringify([await jobs.call('echo', value), await jobs.call('step', value), await jobs.wait(waiting)]))
  }
}

if (process.argv.length > 2) runOnFake(process.argv.slice(2))
else worker.run()
