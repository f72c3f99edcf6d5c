'use strict'
const assert = require('node:assert/strict')
const { test } = require('node:test')
const { Jobs, RateLimited, Retry, Worker } = require('..')

/** Hides a mistake from the type checker. @param {any} value */
const untyped = (value) => value

process.env.TZ = 'Asia/Tokyo' // a date without a zone must not be read as local time

const table = JSON.parse(require('node:fs').readFileSync(`${__dirname}/../../testdata/retry-after.json`, 'utf8'))

test('after takes a Retry-After header, and an invalid one is logged once', (t) => {
  const now = Date.parse(table.now)
  t.mock.method(Date, 'now', () => now)
  const warn = t.mock.method(process, 'emitWarning', () => {})
  const others = [
    [30, 30],
    [new Date(now + 30_000), 30],
    [null, 0],
    [undefined, 0],
  ]
  for (const [after, want] of [...Object.entries(table.seconds), ...others]) {
    assert.equal(new RateLimited('429', { after: untyped(after) }).after, want, `${after}`)
  }
  assert.equal(warn.mock.callCount(), 0)
  for (const after of table.invalid) assert.equal(new RateLimited('429', { after }).after, 0, after)
  assert.equal(warn.mock.callCount(), 1)
})

test('RateLimited keeps its cause, and refuses a delay as the message and an unknown option', () => {
  assert.equal(new RateLimited('429', { cause: 'closed' }).cause, 'closed')
  assert.throws(() => new RateLimited(untyped(30)), /after: SECONDS/)
  assert.throws(() => new RateLimited('429', untyped({ delay: 30 })), /no option delay/)
})

test('Retry accepts a delay as the message, and warns once', (t) => {
  const warn = t.mock.method(process, 'emitWarning', () => {})
  assert.deepEqual(
    [new Retry('busy').after, new Retry(untyped(429), { after: 30 }).after, warn.mock.callCount()],
    [0, 30, 0],
  )
  assert.deepEqual([new Retry(untyped(30)).after, new Retry(untyped(30)).message, warn.mock.callCount()], [0, '30', 1])
  assert.match(`${warn.mock.calls[0].arguments[0]}`, /after: SECONDS/)
})

test('the fake treats RateLimited as Retry, and holds nothing', async () => {
  const worker = new Worker()
  const ask = (refuse) => {
    if (refuse) throw new RateLimited('429', { after: '30' })
    return 'answer'
  }
  worker.task('ask', ask, { maxRunning: 1 })
  const jobs = Jobs.fake({ queue: 'work', worker })
  const refused = await jobs.send('ask', true)
  await assert.rejects(jobs.drain(), RateLimited)
  assert.equal((await jobs.status(refused)).state, 'waiting')
  assert.equal(await jobs.call('ask', false), 'answer')
})
