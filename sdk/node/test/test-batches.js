'use strict'
const assert = require('node:assert/strict')
const { AsyncLocalStorage } = require('node:async_hooks')
const { test } = require('node:test')
const { Discard, Jobs, RateLimited, Worker, batched, current } = require('..')

const range = (length) => Array.from({ length }, (_, n) => n)

/** Resolves to each item's result, or the name of its error. */
const outcomes = (fn, items) => Promise.all(items.map((item) => fn(item).catch((e) => e.name)))

function failingFor(bad, error = () => new Error('bad')) {
  const calls = []
  const double = batched(64, async (/** @type {number[]} */ items) => {
    calls.push([...items])
    if (!items.some((item) => bad.includes(item))) return items.map((item) => 2 * item)
    items.length = 0
    throw error()
  })
  return { calls, double }
}

test('items share calls of at most the size', async () => {
  const { calls, double } = failingFor([])
  assert.deepEqual(
    await Promise.all(range(150).map(double)),
    range(150).map((n) => 2 * n),
  )
  assert.deepEqual(
    calls.map((items) => items.length),
    [64, 64, 22],
  )
})

test('bad items fail alone', async () => {
  for (const bad of [[0], [63], [5, 40], range(30), range(22).map((n) => 3 * n)]) {
    const { calls, double } = failingFor(bad, () => new Discard())
    assert.deepEqual(
      await outcomes(double, range(64)),
      range(64).map((n) => (bad.includes(n) ? 'Discard' : 2 * n)),
    )
    if (bad.length === 1) assert.ok(calls.length <= 14, `${calls.length} calls`)
  }
})

test('an outage takes nine calls, and fails only the items that were tried alone', async () => {
  const { calls, double } = failingFor(range(64))
  assert.deepEqual(
    await outcomes(double, range(64)),
    range(64).map((n) => (n % 8 ? 'Retry' : 'Error')),
  )
  assert.deepEqual(calls, [range(64), ...range(8).map((n) => [8 * n])])
})

test('a rate limit applies to the whole batch', async () => {
  const { calls, double } = failingFor([0], () => new RateLimited('429', { after: 3 }))
  assert.deepEqual(await outcomes(double, range(64)), Array(64).fill('RateLimited'))
  assert.equal(calls.length, 1)
})

test('what the function may return', async () => {
  /** @type {[() => any, unknown[]][]} */
  const cases = [
    [() => [1, new SyntaxError()], [1, 'SyntaxError']],
    [() => [Promise.resolve(1), Promise.reject(new SyntaxError())], [1, 'SyntaxError']],
    [() => Float32Array.of(1, 2), [1, 2]],
    [() => undefined, [undefined, undefined]],
    [() => [1], ['RangeError', 'RangeError']],
    [() => [1, 2, 3], ['RangeError', 'RangeError']],
    [() => 'ab', ['TypeError', 'TypeError']],
    [() => ({ rowCount: 2 }), ['TypeError', 'TypeError']],
  ]
  for (const [fn, want] of cases) assert.deepEqual(await outcomes(batched(2, fn), range(2)), want, `${fn}`)
})

test('the function runs outside the context of its callers', async () => {
  const storage = new AsyncLocalStorage()
  const read = batched(2, () => [storage.getStore() ?? 'none'])
  assert.equal(await storage.run('caller', read, 1), 'none')
  await assert.rejects(batched(2, () => [current()])(1), /has no current/)
})

test('after a timeout, the function is not called until that call has ended', async () => {
  const releases = []
  const echo = batched(2, (items) => (items[0] ? items : new Promise((resolve) => releases.push(resolve))), {
    timeout: 0.01,
  })
  assert.deepEqual(await outcomes(echo, range(3)), ['TimeoutError', 'TimeoutError', 'Retry'])
  releases[0]()
  assert.equal(await echo(1), 1)
})

test('mistakes are refused', () => {
  assert.throws(() => batched(0, () => {}), /at least 1/)
  assert.throws(() => batched(2, () => {}, { timeout: 0 }), /timeout 0/)
})

test('under the fake', async () => {
  const worker = new Worker()
  const check = batched(2, (/** @type {number[]} */ items) => items.map((item) => item || new Discard('zero')))
  worker.task('check', async (item) => (await check(item)).toFixed(1))
  const fake = Jobs.fake({ queue: 'q', worker })
  assert.equal(await fake.call('check', 3), '3.0')
  await assert.rejects(fake.call('check', 0), /zero/)
})
