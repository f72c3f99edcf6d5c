'use strict'
// What happens to the other branches of Promise.all when one fails in a durable task.
const assert = require('node:assert/strict')
const test = require('node:test')
const { setImmediate: nextTurn, setTimeout: sleep } = require('node:timers/promises')
const { Discard, Jobs, Worker, current, job } = require('..')

const DAY = 86400
const never = new Promise(() => {})

function setUp() {
  const worker = new Worker()
  /** @type {any} */
  const jobs = Jobs.fake({ queue: 'q', worker })
  /** @type {string[]} */
  const calls = []
  const step = (/** @type {string} */ name) => current().step(name, () => calls.push(name))
  const fail = (name = 'reserve') =>
    current().step(name, () => {
      throw new Discard(name)
    })
  /** Registers a function as a task, and sends a job of it. @param {(t: any) => unknown} fn */
  const start = (fn, durable = true) => {
    worker.task('task', () => fn(current()), { durable })
    return jobs.send('task')
  }
  return { worker, jobs, calls, step, fail, start }
}

test('a failure is reported after the step in progress, and no further step starts', async () => {
  const { jobs, calls, step, fail, start } = setUp()
  const id = await start(async (t) => {
    const done = []
    const pack = async () => {
      await t.step('pack', () => sleep(30).then(() => calls.push('pack')))
      done.push('pack')
      await sleep(5)
      await step('ship')
    }
    await Promise.all([fail(), pack()]).catch(() => step('refund'))
    calls.push(`saw ${done.length}`)
    await t.sleep('pause', DAY)
  })
  await jobs.wait(id)
  assert.deepEqual(calls, ['pack', 'refund', 'saw 1', 'saw 1'])
})

test('a stopped branch stays stopped when its signal arrives and the failure is replayed late', async () => {
  const { jobs, calls, step, fail, start } = setUp()
  const id = await start(async (t) => {
    await Promise.all([sleep(30).then(() => fail()), t.waitFor('ok', 7 * DAY).finally(() => step('ship'))]).catch(() =>
      step('refund'),
    )
    await t.sleep('pause', DAY)
    return t.waitFor('ok', DAY)
  })
  await jobs.advance()
  assert.deepEqual(calls, ['refund'])
  await jobs.signal(id, 'ok', 'ada')
  assert.deepEqual([await jobs.wait(id), calls], ['ada', ['refund']])
})

test('a step of a stopped branch is not retried', async () => {
  const { jobs, calls, step, fail, start } = setUp()
  await jobs.wait(
    await start(async (t) => {
      const ship = t.step('ship', () => {
        throw new Error(`attempt ${calls.push('ship')}`)
      })
      await Promise.all([ship, sleep(30).then(() => fail())]).catch(() => step('refund'))
      await t.sleep('pause', DAY)
    }),
  )
  assert.deepEqual(calls, ['ship', 'refund'])
})

test('each round of a loop stops its own branches', async () => {
  const { jobs, calls, step, fail, start } = setUp()
  await jobs.wait(
    await start(async (t) => {
      for (let i = 0; i < 3; i++) {
        await Promise.all([i < 2 && sleep(10).then(() => fail()), t.sleep('delay', 1).then(() => step('ship'))]).catch(
          () => step('refund'),
        )
        await t.sleep('pause', DAY)
      }
    }),
  )
  assert.deepEqual(calls, ['refund', 'refund', 'ship'])
})

test('of two failures, every run gets that of the first branch', async () => {
  const { jobs, calls, fail, start } = setUp()
  await jobs.wait(
    await start(async (t) => {
      const slow = t.step('first', () =>
        sleep(30).then(() => {
          throw new Discard('first')
        }),
      )
      await Promise.all([slow, fail('second')]).catch((e) => calls.push(e.step))
      await t.sleep('pause', DAY)
    }),
  )
  assert.deepEqual(calls, ['first', 'first'])
})

test('nothing is recorded after a failure that the task does not catch, so a replay tries the step again', async () => {
  const { jobs, fail, start } = setUp()
  const id = await start((t) => Promise.all([fail(), t.waitFor('ok', DAY)]))
  await assert.rejects(jobs.wait(id), /reserve/)
  assert.deepEqual(jobs.steps, ['failure reserve'])
})

test('the results in a failure hook have only the steps of the task', async () => {
  const { worker, jobs, calls, step, fail, start } = setUp()
  worker.onFailure('task', async () => {
    calls.push(...Object.keys(await current().results()))
  })
  await assert.rejects(
    jobs.wait(await start((t) => Promise.all([fail(), t.waitFor('ok', DAY)]).finally(() => step('refund')))),
  )
  assert.deepEqual(calls, ['refund', 'refund'])
})

test('a failure is reported after the members that another branch gathers', async () => {
  const { worker, jobs, calls, step, fail, start } = setUp()
  worker.task(
    'member',
    () =>
      current()
        .sleep('delay', DAY)
        .then(() => step('ship')),
    { durable: true },
  )
  await jobs.wait(
    await start((t) => Promise.all([fail(), t.gather('g', [job('member')], 2 * DAY)]).catch(() => step('refund'))),
  )
  assert.deepEqual(calls, ['ship', 'refund'])
})

test('a nested Promise.all lets its branches end before it reports a failure, and stops no outer branch', async () => {
  const { jobs, calls, step, fail, start } = setUp()
  await jobs.wait(
    await start((t) =>
      Promise.all([
        t.sleep('long', 2 * DAY).then(() => step('other')),
        Promise.all([fail(), t.sleep('short', DAY).then(() => step('ship'))]).catch(() => step('refund')),
      ]),
    ),
  )
  assert.deepEqual(calls, ['ship', 'refund', 'other'])
})

test('a function that runs beside Promise.all is not stopped', async () => {
  const { jobs, calls, step, fail, start } = setUp()
  await jobs.wait(
    await start(async (t) => {
      const other = t.sleep('long', 2 * DAY).then(() => step('other'))
      await Promise.all([fail(), t.sleep('short', DAY).then(() => step('ship'))]).catch(() => step('refund'))
      await other
    }),
  )
  assert.deepEqual(calls, ['ship', 'refund', 'other'])
})

test('a branch that another branch depends on continues, before the failure is reported', async (context) => {
  const original = setTimeout
  let now = 0 // only timers advance it, so a slow process does not use up the grace period
  context.mock.method(performance, 'now', () => now)
  context.mock.method(globalThis, 'setTimeout', (/** @type {any} */ f, /** @type {number} */ ms) =>
    original(() => {
      now += ms
      f()
    }, ms / 100),
  )
  const { jobs, calls, step, fail, start } = setUp()
  await jobs.wait(
    await start(() => {
      const packed = sleep(30).then(() => step('pack'))
      return Promise.all([fail(), packed, packed.then(() => step('ship'))]).catch(() => step('refund'))
    }),
  )
  assert.deepEqual(calls, ['pack', 'ship', 'refund'])
})

for (const [what, branch] of Object.entries({
  wait: () => current().sleep('z', DAY),
  function: async () => {
    await current().sleep('z', DAY)
  },
})) {
  test(`awaiting a stopped ${what} is refused`, async () => {
    const { jobs, fail, start } = setUp()
    const id = await start(() => {
      const branches = [fail(), branch()]
      return Promise.all(branches).catch(() => Promise.allSettled(branches))
    })
    await assert.rejects(jobs.wait(id), /StepError.*use Promise.allSettled/)
  })
}

test('a stopped wait is refused if new code has no failure', async () => {
  const { jobs, step, fail, start } = setUp()
  let fails = true
  const id = await start((t) =>
    Promise.all([fails && fail(), t.sleep('z', 1)])
      .catch(() => step('refund'))
      .then(() => t.sleep('pause', DAY)),
  )
  await jobs.advance()
  fails = false
  await assert.rejects(jobs.wait(id), /StepError.*give it a new name/)
})

test('Promise.allSettled stops no branch', async () => {
  const { jobs, calls, step, fail, start } = setUp()
  await jobs.wait(
    await start(async (t) => {
      await Promise.allSettled([fail(), t.sleep('z', DAY).then(() => step('ship'))])
    }),
  )
  assert.deepEqual(calls, ['ship'])
})

const failsAtOnce = () =>
  Promise.all([never, nextTurn().then(() => Promise.reject(new Error('at once')))]).catch((e) => e.message)
/** @type {Record<string, (t: any) => unknown>} */
const unchanged = {
  'without steps': (t) => t.step('before', () => 1).then(failsAtOnce),
  'inside a step': (t) => t.step('both', failsAtOnce),
  'in a task that is not durable': (t) =>
    Promise.all([t.step('one', () => 1), never, Promise.reject(new Error('at once'))]).catch((e) => e.message),
}
for (const [where, fn] of Object.entries(unchanged)) {
  test(`Promise.all ${where} fails at once`, async () => {
    const { jobs, start } = setUp()
    assert.equal(await jobs.wait(await start(fn, !where.includes('not durable'))), 'at once')
  })
}
