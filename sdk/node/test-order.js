'use strict'
// The constructs of JavaScript, and code changes, for which sdk/testdata/durable.json has no operation.
const assert = require('node:assert/strict')
const test = require('node:test')
const { setTimeout: sleep } = require('node:timers/promises')
const { Discard, Jobs, Suspended, Worker, current } = require('.')

const DAY = 86400

/** Sends a job of a durable task, and runs it until it waits. @param {(t: any, calls: unknown[]) => unknown} fn */
async function start(fn) {
  const worker = new Worker()
  /** @type {any} */
  const jobs = Jobs.fake({ queue: 'q', worker })
  /** @type {unknown[]} */
  const calls = []
  worker.task(
    'task',
    () => fn(Object.assign(current(), { log: (/** @type {string} */ level) => calls.push(level) }), calls),
    { durable: true },
  )
  const id = await jobs.send('task')
  await jobs.advance()
  return { jobs, id, calls }
}

test('a wait that has lost a race leaves the signal to the next wait', async () => {
  const { jobs, id, calls } = await start(async (t) => {
    for (let round = 1; ; round++) {
      const answer = await Promise.race([t.waitFor('ok', 7 * DAY).then(String), t.sleep('z', DAY)])
      if (answer) return `${answer} ${round}`
    }
  })
  await jobs.advance(2.5 * DAY)
  await jobs.signal(id, 'ok', 'ada')
  assert.deepEqual([await jobs.wait(id), calls], ['ada 3', []])
})

test('a wait that has lost a race can be awaited again', async () => {
  const { jobs, id, calls } = await start(async (t, calls) => {
    const approval = t.waitFor('ok', 7 * DAY)
    while (!(await Promise.race([approval, t.sleep('z', DAY)]))) await t.step('remind', () => calls.push('remind'))
    await t.sleep('end', 1)
    return approval
  })
  await jobs.advance(2.5 * DAY)
  await jobs.signal(id, 'ok', 'ada')
  assert.deepEqual([await jobs.wait(id), calls], ['ada', ['remind', 'remind']])
})

test('a race of other promises beside a step, and a timeout that does not expire, are allowed', async () => {
  const { jobs, id, calls } = await start(async (t) => {
    const withTimeout = (/** @type {unknown} */ promise) => Promise.race([promise, new Promise(() => {})])
    const results = await Promise.all([withTimeout(t.step('slow', () => sleep(30, 1))), withTimeout(sleep(1, 2))])
    await t.sleep('end', 1)
    return results
  })
  assert.deepEqual([await jobs.wait(id), calls], [[1, 2], []])
})

test('a step that is added to the winner of a race does not change the winner', async () => {
  const { jobs, id, calls } = await start(async (t, calls) => {
    const winner = async () => {
      if (calls.length) await t.step('added', () => calls.push('added'))
      return t.step('a', () => 'a')
    }
    calls.push(await Promise.race([winner(), t.step('b', () => 'b')]))
    for (let i = 0; i < 2; i++) await t.sleep('z', 1)
  })
  await jobs.wait(id)
  assert.deepEqual(calls, ['a', 'added', 'a', 'a'])
})

test('with throwOnSuspend, finally runs in each run, and no step starts in a catch', async () => {
  const { jobs, id, calls } = await start(async (t, calls) => {
    t.throwOnSuspend()
    try {
      await t.sleep('z', DAY)
    } catch (e) {
      calls.push(e instanceof Suspended)
      await t.step('refund', () => calls.push('refund'))
    } finally {
      await sleep(1)
      calls.push('release')
    }
  })
  await jobs.wait(id)
  assert.deepEqual(calls, [true, 'release', 'release'])
})

test('a task can ask whether a step is recorded', async () => {
  const { jobs, id, calls } = await start(async (t, calls) => {
    calls.push(t.isRecorded('old'))
    await t.step('old', () => 1)
    await t.sleep('z', 1)
  })
  await jobs.wait(id)
  assert.deepEqual(calls, [false, true])
})

test('a failure beside branches that the SDK cannot stop is reported', async () => {
  const { calls } = await start(
    (t) =>
      new Promise((resolve) => {
        t.sleep('z', 1).then(resolve)
        t.step('reserve', () => {
          throw new Discard('no')
        }).catch(resolve)
      }),
  )
  assert.deepEqual(calls, ['warning'])
})

test('branches that the SDK cannot count keep their order', async () => {
  const { jobs, id } = await start(async (t) => {
    const pay = (/** @type {string} */ name) => t.step('pay', () => name)
    const ann = t.sleep('z', 1).then(() => pay('ann'))
    const bob = Promise.resolve(t.isRecorded('b') && sleep(20))
      .then(() => t.step('b', () => 1))
      .then(() => pay('bob'))
    const paid = [await ann, await bob]
    await t.sleep('end', 1)
    return paid
  })
  assert.deepEqual(await jobs.wait(id), ['ann', 'bob'])
})

test('a sleep that has lost a race does not keep a later Promise.all from stopping its branches', async () => {
  const { calls } = await start(async (t, calls) => {
    await Promise.race([t.step('a', () => 1), t.sleep('deadline', DAY)])
    await Promise.all([
      t.step('reserve', () => {
        throw new Discard('no')
      }),
      t.sleep('z', 1),
    ]).catch(() => calls.push('failed'))
  })
  assert.deepEqual(calls, ['failed'])
})
