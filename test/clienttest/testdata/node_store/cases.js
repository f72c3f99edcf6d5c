'use strict'
// The instance at BROKER has a job store, runs worker.js, and relays the outbox of the database POSTGRES.
// No instance runs at NO_STORE, and no broker at NO_BROKER.
const assert = require('node:assert/strict')
const test = require('node:test')
const { setTimeout: sleep } = require('node:timers/promises')
const { Pool } = require('pg')
const { Jobs, RESULT, StoreUnavailable, define, job } = require(process.env.SDK)

const jobs = new Jobs(process.env.BROKER, { queue: 'work', timeout: 60 }).options({ wait: 60 })
const offline = new Jobs(process.env.NO_BROKER, { queue: 'work', timeout: 0.1, priorities: 3 })
const pool = new Pool({ connectionString: process.env.POSTGRES })

/** Runs fn in a transaction that ends with the statement end. */
async function transaction(end, fn) {
  const client = await pool.connect()
  try {
    await client.query('BEGIN')
    return await fn(offline.within(client), client)
  } finally {
    await client.query(end)
    client.release()
  }
}

test.describe('the job store and the outbox', () => {
  test.after(() => Promise.all([jobs.close(), pool.end()]))

  test.it('reports results and errors', async () => {
    const echo = define('echo', { output: { '~standard': { validate: ({ value }) => ({ value: new Date(value) }) } } })
    const id = await jobs.send(echo, new Date(5))
    assert.deepEqual(await jobs.wait(id, echo), new Date(5))
    const { state, finished, attempt, task, result, started } = await jobs.status(id, echo)
    assert.deepEqual(
      [state, finished, attempt, task, result, started instanceof Date],
      ['done', true, 1, 'echo', new Date(5), true],
    )
    const chain = await jobs.chain(job('echo', 1), job('fail')).send()
    await assert.rejects(jobs.wait(chain), {
      name: 'JobFailed',
      id: `${chain}.2`,
      state: 'failed',
      kind: 'Discard',
      message: /no such account/,
    })
    const { failures } = await jobs.status(chain)
    assert.deepEqual(
      failures.map((f) => [f.attempt, f.kind, f.started instanceof Date, f.seconds > 0]),
      [[1, 'Discard', true, true]],
    )
    assert.equal((await jobs.status('never sent')).state, 'unknown')
    for (const timeout of [0, 0.05]) {
      await assert.rejects(jobs.wait('never sent', { timeout }), { name: 'TimeoutError', id: 'never sent' })
    }
  })

  test.it('replaces a job', async () => {
    await jobs.options({ id: 'reminder', delay: 3600 }).send('echo', 'first')
    await jobs.cancel('reminder')
    for (const value of ['second', 'third']) {
      await jobs.options({ id: 'reminder', replace: true, headers: { tenant: 'acme' } }).send('echo', value)
      const result = await jobs.wait('reminder')
      assert.deepEqual(
        [result.value, result.headers.tenant, result.headers['x-magne-revision']],
        [value, 'acme', undefined],
      )
    }
  })

  test.it('reports progress and cancels a running job', async () => {
    const id = await jobs.send('hold')
    while (!(await jobs.status(id)).progress) await sleep(50)
    const { state, progress, cancelRequested } = await jobs.cancel(id)
    assert.deepEqual([state, progress, cancelRequested], ['running', { percent: 40, message: 'page 4 of 10' }, true])
    await assert.rejects(jobs.wait(id), { name: 'JobFailed', state: 'cancelled' })
  })

  test.it('signals a job', async () => {
    const id = await jobs.send('approval')
    await jobs.signal(id, 'approved', { by: 'ada' }, { key: 'first', expires: 3600 })
    assert.deepEqual(await jobs.wait(id), { by: 'ada' })
    await assert.rejects(jobs.signal(id, ''), { name: 'RangeError', message: /1 to 100 bytes/ })
  })

  test.it('says why there is no store', async () => {
    const other = new Jobs(process.env.NO_STORE, { timeout: 60 })
    for (const method of ['status', 'wait', 'cancel']) {
      await assert
        .rejects(other[method]('a'), { name: 'StoreUnavailable', message: /add `store: {}`/ })
        .finally(() => other.close())
    }
    await assert.rejects(offline.status('a'), StoreUnavailable)
  })

  test.it('publishes the jobs of committed transactions only', async () => {
    const text = 'a "quote", \\, {NULL}, \0 and 🙂'
    const sendAll = async (tx) => [
      await tx.options({ headers: { user: 'ada' }, priority: 2, expires: 600, delay: 0.01 }).send('echo', text),
      await tx.chain(job('echo', 1), job('echo', RESULT)).send(),
      ...(await tx.options({ at: new Date(Date.now() + 200) }).sendMany('echo', [[2], [3]])),
      ...(await tx.sendMany([])),
    ]
    const rolledBack = await transaction('ROLLBACK', sendAll)
    const [single, chain, ...many] = await Promise.all(
      (await transaction('COMMIT', sendAll)).map((id) => jobs.wait(id)),
    )
    assert.deepEqual(
      [single.value, single.headers.user, chain.value.value, many.map(({ value }) => value)],
      [text, 'ada', 1, [2, 3]],
    )
    for (const id of rolledBack) assert.equal((await jobs.status(id)).state, 'unknown')
  })

  test.it('inserts a job before the next statement, even without await', async () => {
    await transaction('ROLLBACK', async (tx, client) => {
      const at = new Date(Date.now() + 3_600_000)
      const sending = tx.options({ id: 'early', at }).send('echo', 1)
      const { rows } = await client.query("SELECT job FROM magne_outbox WHERE job LIKE '%early%'")
      assert.deepEqual(
        rows.map((row) => JSON.parse(row.job)),
        [{ task: 'echo', id: await sending, args: [1], queue: 'work', at: at.toISOString() }],
      )
    })
  })

  test.it('refuses a pool, and explains a missing table', async () => {
    assert.throws(() => jobs.within(pool), /cannot use a Pool/)
    assert.throws(() => jobs.within(undefined), /node-postgres client/)
    await transaction('ROLLBACK', async (tx, client) => {
      await client.query('SET LOCAL search_path = pg_catalog')
      await assert.rejects(tx.send('echo', 1), { code: '42P01', message: /outbox schema postgres/ })
    })
  })
})
