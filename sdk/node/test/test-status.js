'use strict'
// status, wait, cancel and within, with the fake and with scripted replies of an instance.
const assert = require('node:assert/strict')
const test = require('node:test')
const { Discard, Jobs, RESULT, Worker, current, define, job } = require('..')
const { Unknown, Unroutable, Unsent } = require('../job')
const { Store } = require('../status')

function fake() {
  const worker = new Worker()
  worker.task('double', (n) => {
    current().progress(10)
    current().progress(50, 'half')
    if (n < 0) throw new Discard('negative')
    return 2 * n
  })
  return Jobs.fake({ queue: 'q', worker })
}

test('the fake keeps records', async () => {
  const jobs = fake()
  const [good, cancelled, bad] = await jobs.within({ query: assert.fail }).sendMany('double', [[1], [2], [-1]])
  assert.deepEqual(await jobs.status(good), {
    id: good,
    state: 'unknown',
    finished: false,
    attempt: 0,
    cancelRequested: false,
  })
  assert.equal((await jobs.cancel(cancelled)).state, 'cancelled')
  await assert.rejects(jobs.wait(bad), {
    name: 'JobFailed',
    id: bad,
    state: 'failed',
    kind: 'Discard',
    reason: 'discarded',
  })
  assert.deepEqual(
    (await jobs.drain()).map(({ id }) => id),
    [good],
  )
  const { state, progress, result } = await jobs.cancel(good)
  assert.deepEqual([state, progress, result], ['done', { percent: 50, message: 'half' }, 2])
  await assert.rejects(jobs.wait(cancelled), { name: 'JobFailed', state: 'cancelled' })
  await assert.rejects(jobs.wait('never sent', { timeout: 3 }), { name: 'TimeoutError', message: /within 3 s/ })

  const chain = await jobs.chain(job('double', 3), job('double', RESULT)).send()
  assert.equal(await jobs.wait(chain, 'double'), 12)
  assert.equal((await jobs.status(chain)).step, `${chain}.2`)
  jobs.results.double = 'canned'
  assert.equal(await jobs.wait(await jobs.send('double', 1)), 'canned')
})

test('a result that does not match the schema is an error', async () => {
  const jobs = fake()
  const double = define('double', {
    output: {
      '~standard': { validate: async (n) => (n === 2 ? { value: 'two' } : { issues: [{ message: 'want 2' }] }) },
    },
  })
  assert.equal(await jobs.wait(await jobs.send('double', 1), double), 'two')
  const id = await jobs.send('double', 2)
  await assert.rejects(jobs.wait(id, double), { name: 'JobFailed', state: 'done', kind: 'TypeError' })
  const { result, error } = await jobs.status(id, double)
  assert.equal(result, undefined)
  assert.match(error.message, /want 2/)
})

test('invalid ids and options are refused', async () => {
  const jobs = fake()
  for (const id of ['a\0b', 'x'.repeat(10_000), '', undefined]) {
    for (const method of ['status', 'wait', 'cancel']) {
      await assert.rejects(jobs[method](id), { name: 'RangeError', message: /^.{10,150}$/ })
    }
    if (id) await assert.rejects(jobs.options({ id }).send('double', 1), RangeError)
  }
  await assert.rejects(jobs.wait('a', { timeout: -1 }), RangeError)
  await assert.rejects(jobs.wait('a', /** @type {any} */ ({ timeuot: 1 })), /no option timeuot/)
  await assert.rejects(jobs.within({ query: assert.fail }).call('double', 1), /cannot run before the commit/)
  assert.deepEqual(jobs.sent, [])
})

const reply = (body) => ({ reply: Promise.resolve(Buffer.from(JSON.stringify(body))) })

test('wait continues after a lost connection and an outage of the database', async () => {
  const script = [
    () => {
      throw new Unknown('lost', 'request')
    },
    () => reply({ state: 'failed', error: { kind: 'store_unavailable', message: 'down' } }),
    () => reply({ state: 'done', result: { state: 'running' } }),
    () => reply({ state: 'done', result: { state: 'done', result: 1 } }),
  ]
  assert.equal((await new Store(async () => script.shift()()).finalRecord('a', 600)).result, 1)
})

test('a request that may have arrived is not reported as not sent', async () => {
  const lost = new Unknown('job r may have arrived. If you send it again, use this id', 'r')
  const failing = (...errors) => new Store(() => Promise.reject(errors.shift()))
  for (const task of ['magne.signal', 'magne.cancel']) {
    for (const unsent of [new Unsent('job r was not sent', 'r'), new Unroutable('job r was not sent', 'r')]) {
      await assert.rejects(failing(lost, lost, unsent).request(task, ['a'], 600), {
        name: 'StoreUnavailable',
        message: /the request may have arrived$/,
        cause: lost,
      })
      await assert.rejects(failing(unsent).request(task, ['a'], 600), { name: 'StoreUnavailable', cause: unsent })
    }
  }
})

test('wait sends no more requests after close', async () => {
  let requests = 0
  const store = new Store(async () => reply({ state: 'done', result: { state: requests++ ? 'done' : 'running' } }))
  const waiting = store.finalRecord('a', 600)
  store.close()
  await assert.rejects(waiting, { name: 'StoreUnavailable', message: /close/ })
})

test('an expired request names the clocks', async () => {
  const reply = Promise.resolve(Buffer.from(JSON.stringify({ state: 'expired', error: { kind: 'expired' } })))
  const store = new Store(async () => ({ reply }))
  await assert.rejects(store.request('magne.status', ['a'], 1), {
    name: 'StoreUnavailable',
    message: /synchronize the clocks/,
  })
})

test('wait without a record names the setting', async () => {
  const unknown = Buffer.from(JSON.stringify({ state: 'done', result: { state: 'unknown' } }))
  for (const reply of [undefined, unknown]) {
    const store = new Store(async () => ({ reply: Promise.resolve(reply) }))
    await assert.rejects(store.finalRecord('a', 0), {
      name: 'TimeoutError',
      message: /^job a: no result within 0 s: .*`store: true`/,
    })
  }
})
