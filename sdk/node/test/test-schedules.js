'use strict'
// The schedules of Jobs, with scripted replies of an instance and with the fake.
const assert = require('node:assert/strict')
const test = require('node:test')
const { Jobs, Worker, current, define } = require('..')
const { Broker } = require('../broker')
const { decode } = require('../worker/encoding')

const SHOWN = { name: 'a', state: 'active', task: 'summary', queue: 'reports' }
/** @type {import('..').Definition} */
const summary = define('summary', { queue: 'reports', priority: 1, expires: 29.5 })

/** Makes the broker answer with these results, and returns the list of the requests that it gets. */
function replying(t, ...results) {
  const requests = []
  t.mock.method(Broker.prototype, 'publish', async (job) => {
    requests.push(decode(job.body.toString()))
    return { reply: Promise.resolve(Buffer.from(JSON.stringify({ state: 'done', result: results.shift() }))) }
  })
  return requests
}

const jobs = new Jobs({ queue: 'q', priorities: 5 })

test('a change names the latest revision', async (t) => {
  const requests = replying(t, { revision: '1' }, { revision: '2' }, { schedule: { ...SHOWN, every_seconds: 60 } })
  assert.deepEqual(await jobs.schedule('a', summary, { every: '1m' }), { ...SHOWN, everySeconds: 60 })
  assert.deepEqual(
    requests.map(({ task, kwargs }) => [task, kwargs.name, kwargs.revision]),
    [undefined, '1', '2'].map((revision) => ['magne.schedule', 'a', revision]),
  )
})

test('a change gives up if the revision keeps changing', async (t) => {
  replying(t, { revision: '1' }, { revision: '2' })
  await assert.rejects(jobs.options({ wait: 1e-9 }).unschedule('a'), {
    name: 'StoreUnavailable',
    message: /repeat the call/,
  })
})

test('the job is encoded like one that is sent', async (t) => {
  const requests = replying(t, { schedule: SHOWN })
  const args = [new Date(0), 2n ** 63n + 1n]
  await jobs
    .options({ priority: 2, headers: { a: '1' } })
    .schedule('a', summary, { cron: '@daily', args, headers: { b: '2' } })
  assert.deepEqual(requests[0].kwargs.definition, {
    task: 'summary',
    args: ['1970-01-01T00:00:00.000Z', args[1]],
    queue: 'reports',
    cron: '@daily',
    jitter: 0,
    expires: 30,
    priority: 2,
    headers: { a: '1', b: '2' },
    enabled: true,
  })
})

test('a list has all pages', async (t) => {
  const later = { ...SHOWN, name: 'b', next: '2030-01-01T09:00:00+09:00' }
  const requests = replying(t, { schedules: [SHOWN], next: 'a' }, { schedules: [later] })
  assert.deepEqual(await jobs.schedules('p'), [SHOWN, { ...later, next: new Date('2030-01-01T00:00:00Z') }])
  assert.deepEqual(requests[1].kwargs, { prefix: 'p', after: 'a' })
})

test('mistakes are not sent', async (t) => {
  const requests = replying(t)
  const refusing = { '~standard': { validate: async () => ({ issues: [{ message: 'no customer' }] }) } }
  /** @type {any[][]} */
  const cases = [
    [/either cron or every/, jobs, { every: undefined }],
    [/either cron or every/, jobs, { cron: '@daily' }],
    [/args is an array/, jobs, { args: 'acme' }],
    [/a Map/, jobs, { args: [new Map()] }],
    [/no option name/, jobs, { name: 'b' }],
    [/0 to 5/, jobs, { priority: 6 }],
    [/no customer/, jobs, { args: [1] }, define('checked', { input: refusing })],
    [/no queue/, new Jobs(), {}, 'summary'],
    [/remove the option id/, jobs.options({ id: 'x' }), {}],
    [/remove the option delay/, jobs.options({ delay: 5 }), {}],
    [/transaction/, jobs.within({ query: assert.fail }), {}],
  ]
  for (const [message, sender, options, task = summary] of cases) {
    await assert.rejects(sender.schedule('a', task, { every: 60, ...options }), { message })
  }
  assert.deepEqual(requests, [])
})

test('in the fake, a job runs only when it is triggered', async () => {
  const worker = new Worker()
  worker.task(summary, (customer) => `${customer} ${current().headers.plan}`)
  const fake = jobs.useFake({ worker })
  await assert.rejects(jobs.schedule('a', 'sumary', { every: 60 }), /no task/)
  await jobs.schedule('acme/summary', summary, { every: 60, args: ['old'] })
  await jobs.schedule('acme/summary', summary, { every: 60, args: ['acme'], headers: { plan: 'pro' } })
  assert.deepEqual(await fake.advance(3600), [])
  const ids = [await fake.trigger('acme/summary'), await fake.trigger('acme/summary')]
  assert.deepEqual(
    (await fake.drain()).map(({ id, queue, result }) => [id, queue, result]),
    ids.map((id) => [id, 'reports', 'acme pro']),
  )
  assert.match(ids[0], /^acme\/summary\/\d{4}-/)
  assert.notEqual(ids[0], ids[1])
  await jobs.unschedule('acme/summary')
  await assert.rejects(fake.trigger('acme/summary'), /no schedule/)
  fake.restore()
})
