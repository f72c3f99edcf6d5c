'use strict'
// Checks that an instance and the fake list and count the jobs of listing_test.go in the same way.
const assert = require('node:assert/strict')
const { Jobs, Worker } = require(process.env.SDK)

async function check(jobs) {
  for (const [want, filters] of [
    ['b3 a2 a1', { task: 'mail', since: new Date(0) }],
    ['a2', { state: 'failed' }],
    ['a1 a2', { idPrefix: 'a' }],
    ['a1', { grep: 'ada' }],
    ['', { queue: 'idle' }],
    ['', { since: new Date(Date.now() + 3600_000) }],
    ['a1', { after: (await jobs.list({ limit: 2 })).next }],
  ]) {
    const page = await jobs.list(filters)
    assert.deepEqual([page.jobs.map(({ id }) => id).join(' '), page.next], [want, undefined])
    assert(page.jobs.every(({ result, args, updated }) => !result && !args && updated instanceof Date))
  }
  assert.deepEqual(await jobs.counts(), { queued: 0, running: 0, waiting: 0, failed: 1 })
  assert.deepEqual(await jobs.counts('idle'), { queued: 2, running: 0, waiting: 0, failed: 0 })
  for (const filters of [{ limit: 1001 }, { state: 'queued' }, { since: 3 }, { status: 'failed' }]) {
    await assert.rejects(jobs.list(filters))
  }
  await jobs.close()
}

async function main() {
  const worker = new Worker()
  worker.task('mail', (to) => {
    if (to === 'nobody') throw new Error('no address')
    return 'sent'
  })
  const fake = Jobs.fake({ queue: 'mail', worker })
  for (const [id, to] of [
    ['a1', 'Ada'],
    ['a2', 'nobody'],
    ['b3', 'Bob'],
  ]) {
    await fake
      .options({ id })
      .call('mail', to)
      .catch(() => {})
  }
  await fake.options({ queue: 'idle' }).sendMany('mail', [['x'], ['y']])
  await fake.within({}).options({ queue: 'idle', delay: 60 }).send('mail', 'z') // from the outbox, it has no record
  await check(fake)
  await check(new Jobs(process.env.BROKER, { queue: 'mail' }))
}

main()
