'use strict'
const { once } = require('node:events')
const { Discard, Worker, current } = require(process.env.SDK)

const worker = new Worker({ concurrency: 10 })
worker.task('echo', (value) => ({ value, headers: current().headers }))
worker.task('fail', () => {
  throw new Discard('no such account')
})
worker.task('hold', async () => {
  const { signal } = current()
  current().progress(40, 'page 4 of 10')
  await once(signal, 'abort')
  throw signal.reason
})
worker.task('approval', () => current().waitFor('approved', 600))
worker.run()
