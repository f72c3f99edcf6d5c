'use strict'
const assert = require('node:assert/strict')
const { test } = require('node:test')
const { Jobs, RateLimited, Retry, Worker } = require('..')

/** Hides a mistake from the type checker. @param {any} value */
const untyped = (value) => value

process.env.TZ = 'Asia/Tokyo' // a date without a zone must not be read as local time

test('after takes a Retry-After header', (t) => {
  t.mock.method(Date, 'now', () => Date.UTC(1994, 10, 6, 8, 49, 7))
  for (const [after, want] of [
    [30, 30],
    [' 30 ', 30],
    ['1.5', 1.5],
    ['Sun, 06 Nov 1994 08:49:37 GMT', 30],
    ['Sunday, 06-Nov-94 08:49:37 GMT', 30],
    ['Sun Nov  6 08:49:37 1994', 30],
    ['Sun, 06 Nov 1994 08:00:00 GMT', 0],
    [null, 0],
    [undefined, 0],
    ['', 0],
    ['soon', 0],
  ]) {
    assert.equal(new RateLimited('429', { after }).after, want, `${after}`)
  }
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
