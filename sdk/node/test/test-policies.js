'use strict'
// The policies that tasks declare, the messages for common mistakes, and failure hooks in the fake.
const assert = require('node:assert/strict')
const test = require('node:test')
const { Discard, Jobs, Retry, Worker, current } = require('..')
const { defaultURL } = require('../endpoint')

test('a wrong option says what to write', () => {
  /** @type {[any, RegExp][]} */
  const mistakes = [
    [{ retries: 3 }, /write retry: N/],
    [{ retry: 0 }, /1 for no retry/],
    [{ rateLimit: 10 }, /'10\/s'/],
    [{ unique: 'user' }, /kwarg:FIELD/],
    [{ retry: { discardOn: TypeError } }, /an array of error classes/],
    [{ timeout: 86_400_000 }, /not milliseconds/],
    [{ timeout: '5 minutes' }, /90s/],
  ]
  for (const [options, want] of mistakes) assert.throws(() => new Worker().task('t', () => {}, options), want)
  assert.throws(() => Jobs.fake().options(/** @type {any} */ ({ attempts: 3 })), /declare retries with the task/)
  for (const name of ['timeout', 'unique', 'rateLimit', 'burst', 'maxRunning', 'per', 'durable']) {
    assert.throws(() => Jobs.fake().options({ [name]: 10 }), new RegExp(`write worker.task\\(name, fn, { ${name}: `))
  }
})

test('a time that looks like milliseconds raises one warning', (t) => {
  const warn = t.mock.method(process, 'emitWarning', () => {})
  for (const timeout of [30, 600, 18_000, 30_000, 60_000]) new Worker().task('t', () => {}, { timeout })
  assert.equal(warn.mock.callCount(), 1)
  assert.match(String(warn.mock.calls[0].arguments[0]), /timeout 30000 is 500 minutes.* write 30$/)
})

test('the fake runs the failure hook and rejects with the error', async () => {
  const worker = new Worker()
  const seen = []
  worker.task('charge', () => {
    throw new Discard('declined')
  })
  worker.onFailure('charge', (order) => seen.push([order, current().failure]))
  const jobs = Jobs.fake({ queue: 'work', worker })
  const jobId = await jobs.send('charge', 7)
  await assert.rejects(jobs.drain(), Discard)
  assert.deepEqual(seen, [[7, { jobId, reason: 'discarded', kind: 'Discard', message: 'declined', attempt: 1 }]])
  assert.equal(jobs.sent.length, 1)
})

test('the default URL follows the environment', () => {
  for (const [url, listen, want] of [
    ['', '', '127.0.0.1:5672'],
    ['', '0.0.0.0:7', '127.0.0.1:7'],
    ['amqp://a:b@mq:8/', ':7', 'mq:8'],
  ]) {
    Object.assign(process.env, { MAGNE_BROKER_URL: url, MAGNE_BROKER_EMBEDDED_LISTEN: listen })
    assert.equal(new URL(defaultURL()).host, want)
  }
})

test('a job that cannot run is refused', async () => {
  const nested = (levels) => JSON.parse('['.repeat(levels) + ']'.repeat(levels))
  const jobs = Jobs.fake({ queue: 'work' })
  await jobs.send('fine', nested(62), Array(100).fill({}), `"${'['.repeat(100)}\\`, '{'.repeat(100))
  await assert.rejects(jobs.send('deep', nested(63)), /nested deeper than 64 levels/)
  await jobs.options({ headers: { a: 'x'.repeat(60000) } }).send('fine')
  await assert.rejects(async () => jobs.options({ headers: { a: 'x'.repeat(70000) } }).send('large'), /headers/)
  assert.equal(jobs.sent.length, 2)
})

test('the fake describes a failure as an instance does', async () => {
  class Declined extends Discard {
    name = 'CardDeclined'
  }
  class TooLarge extends RangeError {}
  /** @type {[unknown, object, string, string][]} */
  const cases = [
    [new Declined(), {}, 'CardDeclined', 'discarded'],
    [new TooLarge(), { discardOn: [RangeError] }, 'TooLarge', 'discarded'],
    [new TypeError(), { retryOn: ['Range*'] }, 'TypeError', 'discarded'],
    [new TypeError(), { discardOn: [RangeError] }, 'TypeError', 'max_attempts'],
    [new DOMException('late', 'TimeoutError'), {}, 'TimeoutError', 'max_attempts'],
  ]
  for (const [error, retry, kind, reason] of cases) {
    const worker = new Worker()
    worker.task('fail', () => Promise.reject(error), { retry })
    await assert.rejects(Jobs.fake({ queue: 'work', worker }).call('fail'), { kind, reason })
  }
})

test('Discard and Retry keep their cause', () => {
  const cause = new Error('refused')
  assert.equal(new Discard('no', { cause }).cause, cause)
  assert.equal(new Retry('later', { after: 1, cause }).cause, cause)
})

test('the fake finds a nested unique key', async () => {
  const worker = new Worker()
  /** @type {number[]} */
  const runs = []
  worker.task('t', ({ step }) => runs.push(step), { unique: 'kwarg:data.customer' })
  const fake = Jobs.fake({ queue: 'work', worker })
  const later = fake.options({ delay: 5 })
  await later.send('t', { step: 1, data: { customer: 17 } })
  await later.send('t', { step: 2, data: { customer: 17 } })
  await later.send('t', { step: 3, data: { customer: 17 }, 'data.customer': 18 })
  await later.send('t', { step: 4, data: null })
  await fake.drain()
  assert.deepEqual(runs, [1, 3, 4])
})
