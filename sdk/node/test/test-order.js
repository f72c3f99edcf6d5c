'use strict'
// The constructs of JavaScript, and code changes, for which sdk/testdata/durable.json has no operation.
const assert = require('node:assert/strict')
const { execFileSync } = require('node:child_process')
const { once } = require('node:events')
const test = require('node:test')
const { setImmediate: nextTurn, setTimeout: sleep } = require('node:timers/promises')
const { Discard, Jobs, Suspended, Worker, current, job } = require('..')

const DAY = 86400
let tasks = 0

/** Sends a job of a durable task, and runs it until it waits. @param {(t: any, calls: unknown[]) => unknown} fn */
async function start(fn) {
  const worker = new Worker()
  /** @type {any} */
  const jobs = Jobs.fake({ queue: 'q', worker })
  /** @type {unknown[]} */
  const calls = []
  const name = `task${++tasks}` // some warnings are logged once for each task
  worker.task(
    name,
    () => fn(Object.assign(current(), { log: (/** @type {string} */ level) => calls.push(level) }), calls),
    { durable: true },
  )
  const id = await jobs.send(name)
  await jobs.advance()
  return { jobs, id, calls, name }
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
  assert.deepEqual([await jobs.wait(id), calls], ['ada 3', ['warning']])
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
        }).catch((e) => resolve(e.message))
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

/** @type {Record<string, (t: any, name: string, got: unknown[]) => unknown>} */
const contenders = {
  'no callback': (t, name) => t.waitFor(name, DAY),
  'a callback that converts': (t, name) => t.waitFor(name, DAY).then((/** @type {any} */ v) => `${v}`),
  'an async callback': (t, name) => t.waitFor(name, DAY).then(async (/** @type {any} */ v) => v),
  'a callback with an effect': (t, name, got) => t.waitFor(name, DAY).then((/** @type {any} */ v) => void got.push(v)),
  'a callback with an effect and a result': (t, name, got) =>
    t.waitFor(name, DAY).then((/** @type {any} */ v) => got.push(v)),
}
for (const [what, contender] of Object.entries(contenders)) {
  for (const between of ['step', 'slow step', 'sleep']) {
    test(`a loop of a ${between} and a race of waits with ${what} gets each signal once, in order`, async (context) => {
      let now = 0
      context.mock.method(performance, 'now', () => now)
      const { jobs, id, calls } = await start(async (t) => {
        /** @type {unknown[]} */
        const got = []
        for (let i = 0; i < 4; i++) {
          const winner = await Promise.race([contender(t, 'a', got), contender(t, 'b', got)])
          if (typeof winner === 'string') got.push(winner)
          await t.step('save', () => (now += between === 'slow step' ? 2000 : 0))
          await (between === 'sleep' ? t.sleep('z', 1) : t.step('mail', () => 1))
          await t.step('audit', () => 1)
        }
        return got
      })
      for (const value of ['a1', 'a2', 'b1', 'b2']) await jobs.signal(id, value[0], value)
      assert.deepEqual(await jobs.wait(id), ['a1', 'a2', 'b1', 'b2'])
      assert.deepEqual(calls, what === 'no callback' ? [] : ['warning', 'warning'])
    })
  }
}

/** @type {Record<string, (t: any) => unknown>} */
const losers = {
  'catches its timeout': (t) => t.waitFor('s', DAY).catch(() => 'timeout'),
  'throws for the race': (t) => t.waitFor('s', DAY).then(() => Promise.reject(new Error('cancelled'))),
  'runs a step': (t) => t.waitFor('s', DAY).then(() => t.step('handle', () => 'handled')),
  'returns nothing': (t) => t.waitFor('s', DAY).then(() => {}),
}
for (const [what, loser] of Object.entries(losers)) {
  test(`a losing wait whose callback ${what} leaves its signal to the next wait`, async () => {
    const { jobs, id } = await start(async (t) => {
      await Promise.race([loser(t), t.step('a', () => 1)])
      await t.sleep('z', 1)
      return t.waitFor('s', DAY)
    })
    for (const value of ['first', 'second']) await jobs.signal(id, 's', value)
    assert.equal(await jobs.wait(id), 'first')
  })
}

test('a function that has lost a race gets its signal during a series of short steps', async () => {
  const { jobs, id, calls } = await start(async (t) => {
    const customer = { cancelled: false, charges: 0 }
    const listen = async () => {
      await t.waitFor('cancel', DAY)
      customer.cancelled = true
    }
    await Promise.race([listen(), t.waitFor('start', DAY)])
    for (; customer.charges < 4 && !customer.cancelled; customer.charges++) await t.step('charge', () => 1)
    return customer.charges
  })
  await jobs.signal(id, 'start')
  await jobs.signal(id, 'cancel')
  assert.deepEqual([await jobs.wait(id), calls], [1, []])
})

test('a losing wait with a callback is reported once for each task, and for at most 100 names', async () => {
  const race = async (/** @type {any} */ t) => {
    await Promise.any([t.waitFor(`ok ${t.arguments()}`, DAY).then(String), t.step('a', () => 1)])
    await t.sleep('z', 1)
  }
  const { jobs, calls, name } = await start(race)
  await jobs.call(name)
  assert.equal(calls.length, 1)
  for (let i = 0; i < 110; i++) await jobs.call(name, i)
  assert.equal(calls.length, 100)
  assert.deepEqual((await start(race)).calls, ['warning'])
})

/** @type {Record<string, (t: any) => Promise<unknown>>} */
const healthyTasks = {
  'returns the winner of a race': (t) => Promise.race([t.waitFor('s', DAY).then(String), t.sleep('z', 1)]),
  'aborts a losing wait': async (t) => {
    const race = new AbortController()
    await Promise.race([t.waitFor('s', DAY, { signal: race.signal }).then(String), t.sleep('z', 1)])
    race.abort()
    await t.sleep('end', 1)
  },
  'races the same wait in each round': async (t) => {
    const approval = t.waitFor('s', 2.5 * DAY).catch(() => 'timeout')
    while (!(await Promise.race([approval, t.sleep('z', DAY)]))) await t.step('remind', () => 1)
  },
  'awaits a losing wait at once': async (t) => {
    const approval = t.waitFor('s', DAY).catch(() => 'timeout')
    await Promise.race([approval, t.sleep('z', 1)])
    await approval
  },
  'returns while a losing function waits': async (t) => {
    await Promise.race([(async () => await t.waitFor('s', DAY))(), t.sleep('z', 1)])
    await t.step('a', () => 1)
  },
  'returns while a losing function runs a step': (t) =>
    Promise.race([t.step('a', () => 1), t.step('b', () => 1).then(() => t.step('c', () => 1))]),
  'aborts a branch and returns': async (t) => {
    const branch = new AbortController()
    const first = t.step('a', () => 1)
    t.step('b', () => 1).then(() => t.step('c', () => 1, { signal: branch.signal }))
    await first
    branch.abort()
  },
  'returns before a background handler waits again': async (t) => {
    const first = t.step('a', () => 1)
    t.step('b', () => 1).then(() => t.waitFor('s', DAY))
    await first
  },
}
for (const [what, task] of Object.entries(healthyTasks)) {
  test(`a task that ${what} gets no warning`, async () => {
    const { jobs, id, calls } = await start(task)
    await jobs.wait(id)
    assert.deepEqual(calls, [])
  })
}

test('the signal of a losing wait is kept across a restart', async () => {
  const { jobs, id, calls } = await start(async (t) => {
    if (t.arguments().length) return t.waitFor('s', DAY)
    await Promise.race([t.waitFor('s', DAY).then(String), t.step('a', () => 1)])
    await t.sleep('z', 1)
    return t.restart('again')
  })
  await jobs.signal(id, 's', 7)
  assert.deepEqual([await jobs.wait(id), calls], [7, ['warning']])
})

test('the signal of a losing wait goes to the next job of its chain', async () => {
  const worker = new Worker()
  const jobs = Jobs.fake({ queue: 'q', worker })
  const first = async () => {
    await Promise.race([current().waitFor('s', DAY).then(String), current().step('a', () => 1)])
    await current().sleep('z', 1)
  }
  worker.task('first', first, { durable: true })
  worker.task('second', () => current().waitFor('s', DAY), { durable: true })
  const id = await jobs.chain(job('first'), job('second')).send()
  await jobs.signal(id, 's', 7)
  assert.equal(await jobs.wait(id), 7)
})

test('Promise.all stops its branches beside a deadline, which stays open', async () => {
  const { jobs, id, calls } = await start(async (t, calls) => {
    t.sleep('deadline', 2 * DAY).then(() => t.step('expire', () => calls.push('expire')))
    await t.step('begin', () => 1, { signal: new AbortController().signal })
    await Promise.all([
      t.step('pay', () => Promise.reject(new Discard('no'))),
      t.waitFor('packed', DAY).then(() => t.step('ship', () => calls.push('ship'))),
    ]).catch(() => t.step('refund', () => calls.push('refund')))
    await t.sleep('z', 3 * DAY)
  })
  await jobs.signal(id, 'packed')
  await jobs.wait(id)
  assert.deepEqual(calls, ['refund', 'expire'])
})

for (const operations of [['sleep'], ['step', 'step'], ['step', 'sleep'], ['step', 'waitFor']]) {
  for (const throwsOnSuspend of operations.length > 1 ? [false, true] : [false]) {
    test(`forEach over ${operations.join(' and ')} fails the job, with throwOnSuspend ${throwsOnSuspend}`, async () => {
      const started = start((t) => {
        if (throwsOnSuspend) t.throwOnSuspend()
        Array.of('a', 'b').forEach(async (name) => {
          for (const [i, method] of operations.entries()) await t[method](name + i, method === 'step' ? () => 1 : 1)
        })
      })
      await assert.rejects(started, /never runs: await that branch/)
    })
  }
}

test('a function that only waits for a signal when the task returns is reported', async () => {
  const { jobs, id, calls } = await start((t) => ['a', 'b'].forEach(async (name) => await t.waitFor(name, 1)))
  assert.deepEqual([(await jobs.status(id)).state, calls], ['done', ['warning']])
})

test('a loop of reminders may end with its task', async () => {
  const { jobs, id, calls } = await start(async (t, calls) => {
    const remind = async () => {
      for (;;) {
        await t.sleep('z', DAY)
        await t.step('remind', () => calls.push('remind'))
      }
    }
    void remind()
    await t.waitFor('ok', 7 * DAY)
    await t.step('ship', () => calls.push('ship'))
  })
  await jobs.advance(1.5 * DAY)
  await jobs.signal(id, 'ok')
  await jobs.wait(id)
  assert.deepEqual(calls, ['remind', 'ship', 'warning'])
})

test('a listener that ends with its task is reported only once', async () => {
  const { jobs, calls, name } = await start(async (t) => {
    const listen = async () => await t.waitFor('cancel', DAY)
    void listen()
    await t.step('work', () => 1)
  })
  await jobs.call(name)
  assert.deepEqual(calls, ['warning'])
})

test('a step that a background handler reaches after the return fails the job', async () => {
  const { jobs, id, calls } = await start(async (t, calls) => {
    t.waitFor('address', DAY).then(async () => {
      await t.step('validate', () => nextTurn())
      await t.step('update', () => calls.push('update'))
    })
    await t.waitFor('end', DAY)
  })
  for (const name of ['address', 'end']) await jobs.signal(id, name)
  await assert.rejects(jobs.wait(id), /step "update" never runs/)
  assert.deepEqual(calls, [])
})

test('work outside steps that continues beside a raced background wait is reported', async () => {
  const work = new EventTarget()
  const { calls } = await start(async (t) => {
    const stop = t.waitFor('stop', DAY)
    stop.then(() => {})
    await Promise.race([stop, t.step('a', () => 1)])
    await once(work, 'end')
  })
  work.dispatchEvent(new Event('end'))
  await nextTurn()
  assert.deepEqual(calls, ['warning'])
})

test('a background wait does not suspend a task that works outside steps', async () => {
  const { jobs, id, calls } = await start(async (t) => {
    t.waitFor('stop', DAY).then(() => {})
    t.sleep('deadline', DAY).then(() => {})
    await sleep(30)
    await t.step('a', () => 1)
  })
  assert.deepEqual([(await jobs.status(id)).state, calls], ['done', []])
})

for (const [seconds, wait, want] of /** @type {const} */ ([
  [10, 'sleep', ['ship']],
  [100, 'sleep', ['warning']],
  [10, 'waitFor', ['warning']],
])) {
  test(`a task works outside steps for ${seconds} s beside a background ${wait}`, async (context) => {
    let now = 0
    const clock = context.mock.method(performance, 'now', () => now)
    const { calls } = await start(async (t, calls) => {
      const deadline = new AbortController()
      const { signal } = deadline
      t[wait]('deadline', DAY, { signal }).then(() => deadline.abort())
      await t.step('begin', () => 1, { signal })
      await nextTurn()
      now += seconds * 1000
      for (const before = clock.mock.callCount(); clock.mock.callCount() === before;) await nextTurn()
      await t.step('ship', () => calls.push('ship'), { signal })
    })
    assert.deepEqual(calls, want)
  })
}

for (const [then, want] of Object.entries({ continues: ['warning', 'ship'], aborts: [], awaits: ['ship'] })) {
  test(`a function has lost a race, and the task ${then}`, async () => {
    const { jobs, id, calls } = await start(async (t, calls) => {
      const controller = new AbortController()
      const fulfil = async () => {
        await t.waitFor('packed', 7 * DAY, { signal: controller.signal })
        await t.step('ship', () => calls.push('ship'))
      }
      await t.sleep('start', 1)
      const work = fulfil()
      await Promise.race([work, t.step('winner', () => 1)])
      if (then === 'aborts') controller.abort()
      if (then === 'awaits') await work
      await t.sleep('survey', DAY)
      await t.step('end', () => 1)
    })
    await jobs.signal(id, 'packed')
    await jobs.wait(id)
    assert.deepEqual(calls, want)
  })
}

test('an aborted step keeps its result if its function succeeds, and no later step starts', async () => {
  const { jobs, id, calls } = await start(async (t, calls) => {
    const controller = new AbortController()
    const { signal } = controller
    const ship = t.step('ship', (/** @type {any} */ attempt) => once(attempt.signal, 'abort').then(() => 'shipped'), {
      signal,
    })
    await t.step('other', () => 1)
    controller.abort()
    calls.push(await ship)
    await t.step('mail', () => calls.push('mail'), { signal }).catch((/** @type {any} */ e) => calls.push(e.name))
    await t.sleep('z', 1)
  })
  await jobs.wait(id)
  assert.deepEqual(calls, ['shipped', 'AbortError', 'shipped', 'AbortError'])
})

test('a sleep that has ended together with the winner can still be aborted', async () => {
  const { jobs, id } = await start(async (t) => {
    const controller = new AbortController()
    t.sleep('first', 1).then(() => controller.abort())
    return t.sleep('second', 1, { signal: controller.signal }).catch((/** @type {any} */ e) => e.name)
  })
  assert.equal(await jobs.wait(id), 'AbortError')
})

test('a timeout fails the attempt of a function that ignores its signal', async () => {
  const { calls } = await start((t, calls) =>
    t
      .step('ask', () => new Promise(() => calls.push('ask')), { timeout: 0.01, retry: 2 })
      .catch((/** @type {any} */ e) => calls.push(e.name)),
  )
  assert.deepEqual(calls, ['ask', 'ask', 'TimeoutError'])
})

test('a function that returns when its timeout aborts it has failed', async () => {
  const ask = (/** @type {any} */ { signal }) =>
    new Promise((resolve) => signal.addEventListener('abort', () => resolve('half')))
  const { jobs, id } = await start((t) =>
    t.step('ask', ask, { timeout: 0.01, retry: 1 }).catch((/** @type {any} */ e) => e.name),
  )
  assert.deepEqual([await jobs.wait(id), jobs.steps], ['TimeoutError', ['failure ask']])
})

test('wrong options are refused, and a function without options gets no argument', async () => {
  await start(async (t) => {
    const controller = new AbortController()
    assert.throws(() => t.sleep('z', 1, controller.signal), /as an option/)
    assert.throws(() => t.waitFor('s', 1, controller.signal), /as an option/)
    assert.throws(() => t.waitFor('s', 1, { signal: controller }), /controller.signal/)
    assert.throws(() => t.step('a', String, { timeout: 0 }), /more than 0/)
    assert.equal(await t.step('a', (value = 'default') => value), 'default')
  })
})

/** Calls a durable task twice in a new process, and returns the outcomes. @param {string} setup @param {string} body */
function callInProcess(setup, body) {
  const script = `${setup}
    const { Jobs, Worker, current } = require('..')
    const worker = new Worker()
    worker.task('task', async () => { const t = current(); ${body} }, { durable: true })
    const call = () => Jobs.fake({ queue: 'q', worker }).call('task').then(console.log, (e) => console.log(e.message))
    call().then(call)`
  return execFileSync(process.execPath, ['-e', script], { cwd: __dirname, encoding: 'utf8' })
}

test('the timeout of a background wait does not end the process', () => {
  assert.equal(callInProcess('', "t.waitFor('s', 1).then(() => {}); await t.sleep('z', 2); return 'ok'"), 'ok\nok\n')
})

test('no durable task runs if the combinators cannot be wrapped', () => {
  assert.match(callInProcess('Object.freeze(Promise)', ''), /^(.*cannot observe Promise.all.*\n){2}$/)
})
