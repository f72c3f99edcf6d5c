'use strict'
// The holds of Jobs, with the fake.
const assert = require('node:assert/strict')
const test = require('node:test')
const { Jobs, Worker, current } = require('..')

function fake() {
  const worker = new Worker()
  worker.task('deliver', ({ customer, n }) => `${customer}${n}`, { maxRunning: 1, per: 'kwarg:customer' })
  const nap = async () => {
    await current().sleep('nap', 10)
    return 'awake'
  }
  worker.task('nap', nap, { durable: true, maxRunning: 1, per: 'arg:0' })
  worker.task('unlimited', () => 'ran')
  return Jobs.fake({ queue: 'q', worker })
}

const results = async (running) => (await running).map(({ result }) => result)

test('jobs wait in order until the release', async () => {
  const jobs = fake()
  await jobs.hold('deliver', 7, '1d')
  const [id] = await jobs.sendMany('deliver', [
    [{ customer: 7, n: 1 }],
    [{ customer: 8, n: 1 }],
    [{ customer: '7', n: 2 }],
  ])
  assert.deepEqual(await results(jobs.drain()), ['81'])
  assert.equal((await jobs.status(id)).state, 'waiting')
  await assert.rejects(jobs.wait(id), { name: 'TimeoutError', message: /its key is held/ })
  await assert.rejects(jobs.call('deliver', { customer: 7, n: 3 }), { name: 'TimeoutError' })
  await jobs.release('deliver', 7n)
  assert.deepEqual(await results(jobs.drain()), ['71', '72', '73'])
})

test('a hold ends when its time has passed', async () => {
  const jobs = fake()
  await jobs.hold('deliver', 'a', 900)
  await jobs.hold('deliver', 'a', 60)
  for (const [n, delay] of [0, 0, 59.5, 70].entries()) {
    await jobs.options({ delay }).send('deliver', { customer: n === 2 ? 'b' : 'a', n })
  }
  assert.deepEqual(await jobs.advance(59), [])
  assert.deepEqual(
    (await jobs.holds('deliver')).map(({ key }) => key),
    ['a'],
  )
  assert.deepEqual(await results(jobs.advance(20)), ['b2', 'a0', 'a1', 'a3'])
  assert.deepEqual(await jobs.holds(), [])
})

test('a suspended job does not continue', async () => {
  const jobs = fake()
  const id = await jobs.send('nap', 'a')
  await jobs.advance(1)
  await jobs.hold('nap', 'a', 60)
  assert.deepEqual(await jobs.drain(), [])
  await assert.rejects(jobs.wait(id), { name: 'TimeoutError' })
  assert.deepEqual(await results(jobs.advance(60)), ['awake'])
})

test('a cancelled job does not run after the release', async () => {
  const jobs = fake()
  await jobs.hold('deliver', 'a', 60)
  const id = await jobs.send('deliver', { customer: 'a', n: 1 })
  await jobs.drain()
  await jobs.cancel(id)
  assert.deepEqual(await jobs.advance(60), [])
})

test('mistakes are refused', async () => {
  const jobs = fake()
  for (const key of /** @type {any[]} */ ([undefined, true, 1.5, '', 'k'.repeat(256), {}])) {
    await assert.rejects(jobs.hold('deliver', key, 60), /key/)
  }
  for (const time of [undefined, 0, -1, '367d']) await assert.rejects(jobs.hold('deliver', 'a', time), /duration/)
  await assert.rejects(jobs.hold('unlimited', 'a', 60), /give it per/)
  await assert.rejects(jobs.hold('delivre', 'a', 60), /no task/)
  await assert.rejects(jobs.within({ query: assert.fail }).hold('deliver', 'a', 60), /transaction/)
  assert.deepEqual(await jobs.holds(), [])
})
