'use strict'
// Checks that an instance and the fake manage schedules and holds in the same way. The instance runs cases.py.
const assert = require('node:assert/strict')
const { Jobs, Worker } = require(process.env.SDK)

async function checkSchedules(jobs) {
  const when = { cron: '0 6 29 2 *', timezone: 'Asia/Tokyo' }
  const made = await jobs.schedule('b/report', 'report', { ...when, args: [1] })
  assert.deepEqual(made, { ...made, ...when, name: 'b/report', state: 'active', task: 'report', queue: 'work' })
  assert.deepEqual(await jobs.schedule('b/report', 'report', { ...when, args: [2] }), made)
  const other = await jobs.schedule('a/report', 'report', { every: '1d', args: [1], enabled: false })
  assert.deepEqual(other, { name: 'a/report', state: 'disabled', task: 'report', queue: 'work', everySeconds: 86400 })
  assert.deepEqual(await jobs.schedules(), [other, made])
  assert.deepEqual(await jobs.schedules('b/'), [made])
  for (const [name, options] of [
    ['', { every: 60 }],
    ['a b', { every: 60 }],
    ['schedule/a', { every: 60 }],
    ['a', { cron: '0 6 * *' }],
    ['a', { every: 0 }],
    ['a', { every: -1 }],
    ['a', { every: 60, jitter: 61 }],
    ['a', { every: 60, timezone: 'UTC' }],
    ['a', { every: 60, missed: 'all' }],
    ['a', { every: 60, args: ['x'.repeat(20_000)] }],
  ]) {
    await assert.rejects(jobs.schedule(name, 'report', options), RangeError)
  }
  for (const name of ['a/report', 'a/report', 'b/report']) await jobs.unschedule(name)
  assert.deepEqual(await jobs.schedules(), [])
}

async function checkHolds(jobs) {
  await jobs.hold('report', 7, '2d')
  await jobs.hold('report', 7, 86400)
  const [{ until, ...hold }, ...others] = await jobs.holds()
  assert.deepEqual([hold, others], [{ task: 'report', key: '7' }, []])
  assert(Math.abs(until.getTime() - Date.now() - 86400_000) < 3600_000)
  assert.deepEqual([(await jobs.holds('report')).length, await jobs.holds('unlimited')], [1, []])
  const held = await jobs.send('report', 7)
  assert.equal(await jobs.call('report', 8), '8 2030')
  await assert.rejects(jobs.wait(held, { timeout: 0.5 }), { name: 'TimeoutError' })
  await jobs.release('report', '7')
  assert.equal(await jobs.wait(held), '7 2030')
  assert.deepEqual(await jobs.holds(), [])
  await assert.rejects(jobs.hold('unlimited', 7, 60), { name: 'RangeError', message: /per/ })
}

async function checkInstance(jobs) {
  await assert.rejects(jobs.schedule('a', 'report', { every: 60, queue: 'missing' }), /no queue/)
  const large = 2n ** 63n + 1n
  const { next } = await jobs.schedule('d', 'report', {
    every: 1,
    args: [large, new Date(0).toISOString().slice(0, 10)],
  })
  assert.equal(await jobs.wait(`d/${next.toISOString().slice(0, 19)}Z`), `${large} 1970`)
  await jobs.unschedule('d')
}

async function checkRefusals(jobs) {
  await assert.rejects(jobs.schedule('a', 'report', { every: 60 }), /store.readers/)
  await assert.rejects(jobs.schedules(), /store.readers/)
  await assert.rejects(jobs.hold('report', 7, 60), /store.readers/)
  await assert.rejects(jobs.holds(), /store.readers/)
}

async function main() {
  const worker = new Worker()
  worker.task('report', (customer) => `${customer} 2030`, { maxRunning: 1, per: 'arg:0' })
  worker.task('unlimited', () => {})
  const connect = (url) => new Jobs(url, { queue: 'work' }).options({ wait: 60 })
  const real = connect(process.env.BROKER)
  const sender = connect(process.env.SENDER)
  for (const jobs of [Jobs.fake({ queue: 'work', worker }), real]) {
    await checkSchedules(jobs)
    await checkHolds(jobs)
  }
  await checkInstance(real)
  await checkRefusals(sender)
  await Promise.all([real.close(), sender.close()])
}

main()
