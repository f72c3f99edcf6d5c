'use strict'
// recordQueued and unlessPending, on an instance and in the fake. queued_test.go passes the role as an argument.
const assert = require('node:assert/strict')
const { execFileSync } = require('node:child_process')
const { randomUUID } = require('node:crypto')
const { Discard, Jobs, RESULT, Worker, job } = require(process.env.SDK)
const { Broker } = require(`${process.env.SDK}/broker`)
const { Store } = require(`${process.env.SDK}/status`)

const worker = new Worker()
worker.task('scan', (library) => {
  if (library === 'missing') throw new Discard('no such library')
  return [library, randomUUID()]
})

const range = (from, length) => Array.from({ length }, (_, i) => from + i)

function command(jobs, ...args) {
  const isFake = 'drain' in jobs
  if (!isFake) execFileSync(process.env.PROGRAM, [...args, '--socket', process.env.SOCKET])
}

async function waiting(jobs, filters = {}) {
  const page = await jobs.list({ state: 'waiting', limit: 1000, ...filters })
  const rest = page.next ? await waiting(jobs, { ...filters, after: page.next }) : []
  return [...page.jobs.map(({ id }) => id), ...rest].sort()
}

async function records(jobs) {
  command(jobs, 'pause', 'work')
  const ids = [await jobs.send('scan', 'Zoë'), await jobs.chain(job('scan', 'c'), job('scan', RESULT)).send()]
  for (const id of ids) {
    const { state, task, queue, attempt, due } = await jobs.status(id)
    assert.deepEqual([state, task, queue, attempt, due], ['waiting', 'scan', 'work', 0, undefined])
  }
  assert.deepEqual(await waiting(jobs, { grep: 'Zoë' }), [ids[0]])
  const delayed = await jobs.options({ delay: 3600 }).send('scan', 'd')
  assert.ok((await jobs.status(delayed)).due > Date.now() + 3000_000)
  assert.deepEqual(await jobs.counts(), { queued: 2, running: 0, waiting: 3, failed: 0 })
  const { state, task, due } = await jobs.cancel(delayed)
  assert.deepEqual([state, task, due], ['cancelled', 'scan', undefined])
  command(jobs, 'resume', 'work')
  for (const id of ids) await jobs.wait(id)
  assert.deepEqual(await waiting(jobs), [])
}

async function sentAgain(jobs) {
  const again = jobs.options({ id: 'again' })
  await assert.rejects(jobs.wait(await again.send('scan', 'missing')), { name: 'JobFailed' })
  command(jobs, 'pause', 'work')
  const { state, error, attempt } = await jobs.status(await again.send('scan', 'found'))
  assert.deepEqual([state, error, attempt], ['waiting', undefined, 0])
  command(jobs, 'resume', 'work')
  assert.equal((await jobs.wait('again'))[0], 'found')
  assert.equal((await jobs.status(await again.send('scan', 'found'))).state, 'done')
}

async function startListAndCancel(jobs) {
  command(jobs, 'pause', 'work')
  for (const library of ['films', 'music', 'films']) {
    await jobs.options({ id: `scan-${library}`, unlessPending: true }).send('scan', library)
  }
  const pending = await waiting(jobs, { task: 'scan' })
  assert.deepEqual(pending, ['scan-films', 'scan-music'])
  for (const id of pending) assert.equal((await jobs.cancel(id)).state, 'cancelled')
  assert.deepEqual(await waiting(jobs), [])
  command(jobs, 'resume', 'work')
}

async function tenSenders(jobs) {
  const sender = jobs.options({ id: 'shared', unlessPending: true })
  for (const numbers of [range(0, 10), range(10, 10)]) {
    command(jobs, 'pause', 'work')
    const ids = await Promise.all(numbers.map((n) => sender.send('scan', n)))
    command(jobs, 'resume', 'work')
    const results = await Promise.all(ids.map((id) => jobs.wait(id)))
    assert.ok(numbers.includes(results[0][0]))
    assert.deepEqual(results, Array(10).fill((await jobs.status('shared')).result))
  }
}

async function firstJobWins(jobs) {
  const sender = jobs.options({ id: 'failing', unlessPending: true })
  command(jobs, 'pause', 'work')
  await jobs.cancel(await sender.send('scan', 'cancelled'))
  await sender.send('scan', 'missing')
  await sender.send('scan', 'found')
  assert.deepEqual(await waiting(jobs, { grep: 'missing' }), ['failing'])
  command(jobs, 'resume', 'work')
  await assert.rejects(jobs.wait('failing'), /no such library/)
}

async function batches(jobs) {
  command(jobs, 'pause', 'bulk')
  const bulk = jobs.options({ queue: 'bulk' })
  const small = await bulk.sendMany(range(0, 1100).map((n) => job('scan', n).options({ id: `é-${n}` })))
  const emoji = await bulk.sendMany('scan', Array(200).fill(['x' + '😀'.repeat(5000)]))
  const escaped = await bulk.sendMany('scan', Array(100).fill(['"\0'.repeat(5000)]))
  assert.deepEqual(await waiting(bulk), [...small, ...emoji, ...escaped].sort())
  assert.deepEqual(await waiting(bulk, { grep: 'x😀' }), emoji.sort())
}

/** A busy machine may need more than the 2 s that recordQueued waits. */
function waitLonger() {
  const { request } = Store.prototype
  Store.prototype.request = function (task, args, _wait, kwargs) {
    return request.call(this, task, args, 60, kwargs)
  }
  Broker.prototype.waitFor = (publishing) => publishing
}

async function idsInUse(jobs) {
  const inUse = (message) => ({ name: 'IdInUse', message })
  const report = jobs.options({ id: 'report' })
  const long = jobs.options({ id: 'long' })
  command(jobs, 'pause', 'work')
  await report.send('scan', { month: 'jan', year: 2027 })
  await report.send('scan', { year: 2027, month: 'jan' })
  await assert.rejects(report.send('scan', 'feb'), inUse(/other arguments/))
  await long.send('scan', { text: 'я'.repeat(3000), year: 2027 })
  await long.send('scan', { year: 2027, text: 'я'.repeat(3000) })
  await assert.rejects(long.send('scan', { text: 'я'.repeat(3000), year: 2028 }), { name: 'IdInUse' })
  command(jobs, 'resume', 'work')
  assert.equal((await jobs.wait('report'))[0].month, 'jan')
  await jobs.wait('long')
  await report.send('scan', { month: 'jan', year: 2027 })
  const batch = ['report', 'report-2'].map((id) => job('scan', 'feb').options({ id }))
  const { results } = await jobs.sendMany(batch).catch((e) => e)
  assert.deepEqual([results[0].name, results[1]], ['IdInUse', 'report-2'])
  assert.equal((await jobs.wait('report-2'))[0], 'feb')

  const delayed = await jobs.options({ delay: 3600 }).send('scan', 'reminder')
  assert.deepEqual(await waiting(jobs, { grep: 'reminder' }), [delayed])
  await jobs.cancel(delayed)
  await assert.rejects(jobs.options({ id: delayed }).send('scan', 'reminder'), inUse(/cancelled/))

  const chain = jobs.options({ id: 'chain' }).chain(job('scan', 'found'), job('scan', 'missing'))
  await assert.rejects(jobs.wait(await chain.send()), { name: 'JobFailed' })
  await assert.rejects(chain.send(), inUse(/step chain.2/))
}

async function running(client) {
  waitLonger()
  for (const jobs of [Jobs.fake({ queue: 'work', recordQueued: true, worker }), client]) {
    for (const run of [records, startListAndCancel, tenSenders, firstJobWins, batches]) await run(jobs)
  }
  assert.equal((await client.status(await client.options({ queue: 'unrecorded' }).send('scan', 1))).state, 'unknown')
  const byDefault = new Jobs(process.env.BROKER, { queue: 'work', timeout: 60 }).options({ wait: 60 })
  for (const jobs of [Jobs.fake({ queue: 'work', worker }), byDefault]) {
    await idsInUse(jobs)
    await sentAgain(jobs)
  }
  for (const n of [1, 2]) await byDefault.options({ queue: 'unrecorded', id: 'repeated' }).send('scan', n)
  await byDefault.close()
  return /store: true/
}

async function stopped(client) {
  const jobs = client.options({ delay: 3600 })
  await Promise.all([jobs.send('scan', 'offline'), jobs.options({ id: 'late' }).send('scan', 'offline')])
  await jobs.sendMany('scan', [['offline']])
  const sender = client.options({ id: 'a', unlessPending: true, wait: 0.1 })
  await assert.rejects(sender.send('scan', 1), { name: 'StoreUnavailable' })
  return /recordQueued has failed/
}

async function main(role) {
  if (role === 'worker') return worker.run()
  const warnings = []
  process.on('warning', ({ name, message }) => name === 'MagneActorsWarning' && warnings.push(message))
  const client = new Jobs(process.env.BROKER, { queue: 'work', timeout: 60, recordQueued: true }).options({ wait: 60 })
  const warning = await (role === 'running' ? running(client) : stopped(client))
  await client.close()
  assert.equal(warnings.length, 1)
  assert.match(warnings[0], warning)
}

main(process.argv[2])
