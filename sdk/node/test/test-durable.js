'use strict'
// Durable tasks with the fake. The five programs are those that test/combination runs under faults.
const assert = require('node:assert/strict')
const test = require('node:test')
const { setTimeout: sleep } = require('node:timers/promises')
const sdk = require('..')

const programs = require(`${__dirname}/../../../test/combination/testdata/programs.js`)
const { Discard, Jobs, StepFailed, Worker, current, job } = sdk
const DAY = 86400

function setUp() {
  const worker = new Worker()
  /** @type {any[]} */
  const calls = []
  const attempts = new Map()
  /** @param {string} name @param {unknown} [error] */
  const call = (name, failures = 0, error = undefined) => {
    attempts.set(name, (attempts.get(name) ?? 0) + 1)
    if (attempts.get(name) <= failures) throw error
    calls.push(name)
    return name
  }
  programs.register(sdk, worker, call)
  /** @type {any} */
  const jobs = Jobs.fake({ queue: 'q', worker })
  const waits = async (/** @type {string} */ id) =>
    (await jobs.status(id)).waitsFor.map((/** @type {any} */ wait) => wait.name)
  /** Runs a function as a durable task. @param {(t: any) => unknown} fn */
  const run = (fn) => {
    worker.task('task', () => fn(current()), { durable: true })
    return jobs.call('task')
  }
  return { worker, jobs, calls, call, waits, run }
}

test('an order is shipped after a retry, and not refunded', async () => {
  const { jobs, calls } = setUp()
  assert.equal(await jobs.call('purchase', 2), 'shipped')
  assert.deepEqual(calls, ['charge', 'ship'])
})

test('an order is refunded when shipping fails for good', async () => {
  const { jobs } = setUp()
  await assert.rejects(jobs.call('purchase', 3), /OutOfStock.*no stock/)
  assert.deepEqual(jobs.steps, ['step charge', 'failure ship', 'step refund'])
})

test('an agent asks before each approval', async () => {
  const { jobs, calls } = setUp()
  const id = await jobs.send('agent', 4)
  for (const [turn, person] of [
    [1, 'ada'],
    [3, 'bob'],
  ]) {
    await jobs.advance(60)
    assert.deepEqual(
      [calls.at(-1), (await jobs.status(id)).waitsFor],
      [`notify-${turn}`, [{ kind: 'signal', name: 'approved' }]],
    )
    await jobs.signal(id, 'approved', person)
  }
  assert.deepEqual(await jobs.wait(id), ['ada', 'bob'])
  assert.equal(jobs.sent.length, 3)
})

test('a chat gets each message once', async () => {
  const { jobs } = setUp()
  const id = await jobs.send('chat', [])
  for (const text of 'abbcd') await jobs.signal(id, 'message', text, { key: text })
  await jobs.signal(id, 'end')
  assert.deepEqual(await jobs.wait(id), ['a', 'b', 'c', 'd'])
})

test('a subscription can be changed and cancelled', async () => {
  const { jobs, calls } = setUp()
  const id = await jobs.send('subscription', 'basic', 1, 30 * DAY)
  await jobs.advance(65 * DAY)
  await jobs.signal(id, 'change', 'pro')
  await jobs.signal(id, 'cancel')
  assert.deepEqual([await jobs.wait(id), calls], ['cancelled pro', ['bill-1', 'bill-2', 'bill-3']])
})

test('three approvers are asked in parallel', async () => {
  const { jobs, calls, waits } = setUp()
  const id = await jobs.send('approvers', ['x', 'y', 'z'])
  await jobs.advance()
  assert.deepEqual(
    [calls, await waits(id)],
    [
      ['ask-x', 'ask-y', 'ask-z'],
      ['x', 'y', 'z'],
    ],
  )
  await jobs.signal(id, 'z', '3')
  await jobs.advance()
  assert.deepEqual([calls.at(-1), await waits(id)], ['thank-z', ['x', 'y']])
  await jobs.signal(id, 'x', '1')
  await jobs.signal(id, 'y', '2')
  assert.deepEqual(await jobs.wait(id), ['1', '2', '3'])
})

test('code outside steps runs again after each wait, but catch and finally do not see a suspension', async () => {
  const { calls, call, run } = setUp()
  await run(async (t) => {
    call('outside')
    try {
      for (let i = 0; i < 2; i++) await t.sleep('pause', DAY)
    } finally {
      call('finally')
    }
  })
  assert.deepEqual(calls, ['outside', 'outside', 'outside', 'finally'])
})

test('a failure has its name and message in every run', async () => {
  const { calls, call, run } = setUp()
  await run(async (t) => {
    const e = await t
      .step('charge', () => call('charge', 1, new RangeError('no funds')), { retry: 1 })
      .catch((/** @type {unknown} */ e) => e)
    calls.push([e instanceof StepFailed, e.name, e.step, e.message].join())
    await t.sleep('pause', 1)
  })
  assert.deepEqual(calls, Array(2).fill('true,RangeError,charge,no funds'))
})

test('a wait that is awaited later does not end the run early', async () => {
  const { jobs, worker, calls, call } = setUp()
  worker.task(
    'later',
    async () => {
      const approval = current().waitFor('ok', DAY)
      await sleep(30)
      await current().step('ask', () => call('ask'))
      return approval
    },
    { durable: true },
  )
  await jobs.send('later')
  await jobs.advance()
  assert.deepEqual(calls, ['ask'])
})

test('the failure of one branch ends the wait of another', async () => {
  const { jobs, call, run } = setUp()
  assert.equal(
    await run((t) =>
      Promise.all([t.waitFor('ok', DAY), t.step('ship', () => call('ship', 1, new Discard('no')))]).catch(() =>
        t.step('refund', () => call('refund')),
      ),
    ),
    'refund',
  )
  assert.deepEqual(jobs.steps, ['failure ship', 'step refund'])
})

test('a race inside a step, or of other promises, is allowed', async () => {
  const { run } = setUp()
  assert.equal(
    await run(async (t) => (await t.step('fast', () => Promise.race([sleep(50, 1), 2]))) + (await Promise.race([3]))),
    5,
  )
})

/** @type {Record<string, (t: any, refund: () => unknown) => unknown>} */
const misuses = {
  'race against current': (t) => Promise.race([t.step('slow', () => sleep(60)), sleep(1)]),
  'its own names': (t) => Promise.all([t.sleep('z', 1), sleep(5).then(() => t.sleep('z', 1))]),
  'use waitAny': (t) =>
    Promise.race([t.sleep('z', 1), (async () => await t.waitFor('s', DAY))()]).then(() => t.waitFor('s', DAY)),
  'still waits': (t) => {
    t.sleep('z', 1)
  },
  'cannot be recorded': (t, refund) => t.step('ship', () => new Map()).catch(() => t.step('refund', refund)),
}
for (const [message, misuse] of Object.entries(misuses)) {
  test(`a misuse is refused with "${message}"`, async () => {
    const { calls, call, run } = setUp()
    await assert.rejects(
      run((t) => misuse(t, () => call('refund'))),
      new RegExp(`StepError.*${message}`),
    )
    assert.deepEqual(calls, [])
  })
}

test('a failure hook reads the results', async () => {
  const { worker, calls, call, run } = setUp()
  worker.onFailure('task', async () => {
    calls.push(await current().results())
  })
  await assert.rejects(
    run(async (t) => {
      throw new Discard(await t.step('charge', () => call('charge')))
    }),
  )
  assert.deepEqual(calls, ['charge', { charge: 'charge' }])
})

test('members run, and are cancelled with their parent', async () => {
  const { worker, jobs } = setUp()
  worker.task('member', (n) => (n ? current().waitFor('ok', DAY) : n), { durable: true })
  worker.task(
    'parent',
    async () => (await current().gather('g', [job('member', 0), job('member', 1)], 60)).map(({ state }) => state),
    { durable: true },
  )
  assert.deepEqual(await jobs.call('parent'), ['done', 'failed'])
  const id = await jobs.send('parent')
  await jobs.advance()
  await jobs.cancel(id)
  assert.equal((await jobs.status(`${id}/g/2`)).state, 'cancelled')
})

test('the failure hook of a cancelled job runs once', async () => {
  const { worker, jobs, calls } = setUp()
  worker.task(
    'order',
    () =>
      current()
        .step('charge', () => 5)
        .then(() => current().sleep('z', DAY)),
    { durable: true },
  )
  worker.onFailure('order', async () => calls.push(current().failure.reason, await current().results()))
  const id = await jobs.send('order')
  await jobs.advance()
  await jobs.cancel(id)
  await jobs.cancel(id)
  await jobs.drain()
  assert.deepEqual(calls, ['cancelled', { charge: 5 }])
})
