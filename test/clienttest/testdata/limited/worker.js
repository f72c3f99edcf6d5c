'use strict'
// Its tasks call the API of TestRateLimited.
const { RateLimited, Worker, current } = require(process.env.SDK)

const worker = new Worker({ concurrency: 4 })
const limit = { maxRunning: 1, per: 'arg:0' }

async function call(key, attempt) {
  const response = await fetch(process.env.API, { method: 'POST', body: JSON.stringify({ args: [key], attempt }) })
  if (response.status === 429) throw new RateLimited('429', { after: response.headers.get('Retry-After') })
}

worker.task('plain', (key) => call(key, current().attempt), limit)
worker.task('steps', (key) => current().step('ask', () => call(key, current().attempt)), { ...limit, durable: true })
worker.run()
