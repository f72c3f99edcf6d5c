'use strict'
// The limit on the child jobs of one run.
const assert = require('node:assert/strict')
const test = require('node:test')
const { Jobs, Worker, current } = require('..')

function setUp() {
  let accepted = 0
  /** @param {...number} counts */
  async function sendBatches(...counts) {
    for (const [i, count] of counts.entries()) {
      await current().sleep(`pause ${i}`, 60)
      for (let n = 0; n < count; n++) {
        current().send('child')
        accepted++
      }
    }
  }
  /** @param {...number} counts */
  async function sendAndRestart(...counts) {
    if (!counts.length) return
    await sendBatches(...counts)
    await current().restart()
  }
  const worker = new Worker()
  worker.task('child', () => {})
  worker.task('plain', sendBatches)
  worker.task('durable', sendBatches, { durable: true })
  worker.task('restarts', sendAndRestart, { durable: true })
  worker.task('ignores', () => sendBatches(1001).catch(() => {}))
  const fake = Jobs.fake({ queue: 'q', worker })
  return { fake, accepted: () => accepted, children: () => fake.sent.filter(({ task }) => task === 'child').length }
}

test('1000 child jobs are sent', async () => {
  const { fake, children } = setUp()
  await fake.call('plain', 1000)
  assert.equal(children(), 1000)
})

test('the next send fails, and so does a task that ignores the error', async () => {
  const { fake, accepted, children } = setUp()
  await assert.rejects(fake.call('plain', 1500), /may send 1000 child jobs/)
  assert.equal(accepted(), 1000)
  await assert.rejects(fake.call('ignores'), /may send 1000 child jobs/)
  assert.equal(children(), 0)
})

test('only the new child jobs of a durable task count', async () => {
  const { fake, children } = setUp()
  await fake.call('durable', 2, 1000)
  assert.equal(children(), 1002)
  await assert.rejects(fake.call('durable', 2, 1001), /may send 1000 child jobs/)
})

test('a restart is refused after too many new child jobs', async () => {
  const { fake, children } = setUp()
  await assert.rejects(fake.call('restarts', 1001), /restart is refused.*may send 1000/)
  assert.equal(children(), 0)
  await fake.call('restarts', 1000)
  await fake.call('restarts', 1200, 0)
  assert.equal(children(), 2200)
})
