'use strict'
// Definitions, middleware, and the fake that runs a worker's tasks.
const assert = require('node:assert/strict')
const test = require('node:test')
const { setImmediate: nextTurn } = require('node:timers/promises')
const { Discard, Jobs, RESULT, Worker, current, define, job } = require('..')

/**
 * Returns a Standard Schema for {when: an ISO time}, whose output is a Date.
 * @returns {import('..').Schema<any, Date>}
 */
function schema({ async = false } = {}) {
  const validate = (value) =>
    typeof value?.when === 'string'
      ? { value: new Date(value.when) }
      : { issues: [{ message: 'want a time', path: ['when'] }] }
  return { '~standard': { validate: async ? async (value) => validate(value) : validate } }
}

for (const async of [false, true]) {
  test(`schemas, async: ${async}`, async () => {
    const later = define('later', { input: schema({ async }), output: schema({ async }) })
    const worker = new Worker()
    worker.task(later, (when) => (when.getTime() ? { when: new Date(2 * when.getTime()) } : {}))
    const jobs = Jobs.fake({ queue: 'q', worker })
    const mismatch = { name: 'TypeError', message: /does not match the schema: when: want a time/ }
    await assert.rejects(Jobs.fake({ queue: 'q' }).send(later, {}), mismatch)
    await assert.rejects(jobs.send('later', {}), mismatch)
    await assert.rejects(jobs.sendMany(later, [[{ when: new Date(1) }], [{}]]), { message: /index 1: .* want a time/ })
    await assert.rejects(jobs.send('later', { when: new Date(1) }, 2), /takes one argument, not 2/)
    assert.equal(jobs.sent.length, 0)
    assert.deepEqual(await jobs.call(later, { when: new Date(1) }), new Date(2))
    assert.deepEqual(await jobs.chain(job(later, { when: new Date(1) }), job(later, RESULT)).call(), new Date(4))
    await assert.rejects(jobs.call(later, { when: new Date(0) }), {
      name: 'JobFailed',
      state: 'done',
      kind: 'TypeError',
    })
    assert.deepEqual(await jobs.drain(), []) // a call has already run
  })
}

test('the options of a definition', async () => {
  const mail = define('mail', { queue: 'mail', priority: 1 })
  const jobs = Jobs.fake({ queue: 'work', priorities: 5 })
  await jobs.send(mail)
  await jobs.options({ queue: 'urgent' }).send(mail)
  await jobs.run(() => current().options({ priority: 2 }).send(mail))
  await jobs.chain(job('first'), job(mail)).send()
  assert.deepEqual(
    jobs.sent.map(({ queue, priority }) => [queue, priority]),
    [
      ['mail', 1],
      ['urgent', 1],
      ['mail', 2],
      ['work', undefined],
    ],
  )
  assert.equal(jobs.sent[3].then[0].queue, 'mail')
  assert.throws(() => jobs.chain(job('a'), job('b').options({ at: new Date() })), /only the first step/)
})

test('drain', async () => {
  const worker = new Worker()
  worker.task('order', () => {
    current().options({ delay: 60 }).send('echo', 'later')
    current().send('echo', 'now')
    return [current().jobId, current().headers.trace]
  })
  worker.task('echo', (value) => value)
  worker.task('misspells', () => current().send('ehco'))
  worker.task('fails', () => {
    current().send('echo')
    throw new Discard('no')
  })
  const jobs = Jobs.fake({ queue: 'q', worker })
  await assert.rejects(jobs.send('ehco'), /no task "ehco"/)
  await assert.rejects(jobs.chain(job('echo'), job('ehco')).send(), /no task "ehco"/)
  await jobs
    .options({ id: 'a', headers: { trace: 't' } })
    .chain(job('order'), job('echo', RESULT))
    .send()
  const done = (await jobs.drain()).map(({ id, result }) => [id, result])
  assert.deepEqual(done, [
    ['a', ['a', 't']],
    ['a/2', 'now'],
    ['a.2', ['a', 't']],
    ['a/1', 'later'],
  ])
  await assert.rejects(jobs.call('fails'), { name: 'JobFailed', kind: 'Discard', reason: 'discarded' })
  await jobs.send('misspells')
  await assert.rejects(jobs.drain(), /no task "ehco"/)
  assert.deepEqual(await jobs.drain(), []) // a failed task sends no child jobs
})

/** Runs fn as a task inside the middleware, and returns its result. */
async function wrapped(fn, ...middleware) {
  const worker = new Worker()
  worker.task('task', fn)
  for (const one of middleware) worker.use(one)
  const jobs = Jobs.fake({ queue: 'q', worker })
  await jobs.send('task')
  return (await jobs.drain())[0].result
}

test('middleware', async () => {
  const named = (name) => async (task, run) => `${name} ${task === current()}(${await run()})`
  assert.equal(await wrapped(() => 'task', named('outer'), named('inner')), 'outer true(inner true(task))')
  const fails = () => {
    throw new Error('failed')
  }
  await assert.rejects(wrapped(fails, named('outer')), /failed/)
  assert.equal(await wrapped(fails, (_task, run) => run().catch(() => 'handled')), 'handled')
})

test('middleware cannot lose a task by accident', async () => {
  const forgetsAwait = (_task, run) => {
    run()
  }
  assert.equal(await wrapped(() => nextTurn('finished'), forgetsAwait), 'finished')
  await assert.rejects(
    wrapped(() => {
      throw new Error('failed')
    }, forgetsAwait),
    /failed/,
  )
  await assert.rejects(
    wrapped(
      () => {},
      () => {},
    ),
    /without calling run/,
  )
})

test('a schema that changes its own output gets one warning', async (t) => {
  const warn = t.mock.method(process, 'emitWarning', () => {})
  const jobs = Jobs.fake({ queue: 'q' })
  const send = (task) => Promise.all([jobs.send(task, 1.5), jobs.send(task, 2.5)])
  await send(define('round', { input: { '~standard': { validate: (n) => ({ value: Math.round(Number(n)) }) } } }))
  assert.equal(warn.mock.callCount(), 0)
  await send(define('cents', { input: { '~standard': { validate: (n) => ({ value: 100 * Number(n) }) } } }))
  assert.equal(warn.mock.callCount(), 1)
})

test('a name that no job can have is refused', () => {
  const worker = new Worker()
  worker.task('reports.daily', () => {})
  assert.throws(() => worker.task('daily report', () => {}), /task "daily report": want a name of/)
})

test('an overlong task name is shortened in the error', async () => {
  const fake = Jobs.fake({ queue: 'q' })
  await fake.send('x'.repeat(255))
  await assert.rejects(async () => fake.send('x'.repeat(256)), /task "x{79}: want a name of up to 255 /)
})
