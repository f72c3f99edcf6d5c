'use strict'
// Durable steps in the fake. test-worker.js has their frames.
const assert = require('node:assert/strict')
const test = require('node:test')
const { Discard, Jobs, WaitTimeout, Worker, current, job } = require('..')

function fake() {
  const worker = new Worker()
  worker.task(
    'ship',
    (n) => {
      if (n < 0) throw new Discard('no such parcel')
      return current().step('print', () => 2 * n)
    },
    { timeout: 60 },
  )
  worker.task('order', async () => {
    const t = current()
    const charged = await t.step('charge', () => new Date(0))
    await t.sleep('pause', 300 * 86400)
    const by = await t.waitFor('approved', 60).catch((e) => e instanceof WaitTimeout && 'timeout')
    const [good, bad] = await t.gather('parcels', [job('ship', 1), job('ship', -1)], 60)
    return [charged, by, good.result, bad.state, bad.id]
  })
  return Jobs.fake({ queue: 'q', worker })
}

test('a job with steps runs to its end', async () => {
  const jobs = fake()
  await jobs.signal('o', 'approved', { by: 'ada' })
  await jobs.signal('o', 'approved', 'the second signal')
  assert.deepEqual(await jobs.options({ id: 'o' }).call('order'), [
    '1970-01-01T00:00:00.000Z',
    { by: 'ada' },
    2,
    'failed',
    'o/parcels/2',
  ])
  assert.deepEqual(jobs.steps, ['step charge', 'sleep pause', 'signal approved', 'step print', 'gather parcels'])
  assert.equal((await jobs.call('order'))[1], 'timeout')
})

test('misuse of steps', async () => {
  const jobs = fake()
  await jobs.signal('any', 'number', 17)
  const text = { '~standard': { validate: () => ({ issues: [{ message: 'want a string' }] }) } }
  /** @type {Record<string, (t: any) => unknown>} */
  const cases = {
    'its own name': async (t) => [await t.step('a', () => {}), await t.step('a', () => {})],
    'cannot be recorded: it is no JSON': (t) => t.step('a', () => ({ at: NaN })),
    'instead of calling it': (t) => t.step('a', Promise.resolve()),
    'sleep "b" is inside': (t) => t.step('a', () => t.sleep('b', 1)),
    'ship is inside': (t) => t.step('a', async () => t.send('ship', await 1)),
    'a time in seconds': (t) => t.waitFor('a'),
    'want a string': (t) => t.waitFor('number', 1, text),
    'make each member': (t) => t.gather('a', ['ship'], 1),
  }
  for (const [message, misuse] of Object.entries(cases)) {
    await assert.rejects(
      jobs.run(() => misuse(current())),
      { name: 'StepError', message: new RegExp(message) },
    )
  }
})

test('a step that is not awaited still fails its job', async () => {
  await assert.rejects(
    fake().run(() => {
      current().step('a', () => {
        throw new Error('declined')
      })
    }),
    /declined/,
  )
})

test('the fake refuses a child job of a task that has ended', async () => {
  const fake = Jobs.fake({ queue: 'q' })
  const ended = [await fake.run(current), await fake.run(() => Promise.reject(current())).catch((ctx) => ctx)]
  for (const ctx of ended) assert.throws(() => ctx.send('mail'), /has ended/)
})
