import { setTimeout as sleep } from 'node:timers/promises'
import { RateLimited, Worker } from 'magne-actors'

const TOKENS_PER_SECOND = 3000

const worker = new Worker()

worker.task('geocode', (address: string) => `found ${address}`, { rateLimit: '10/s' })
worker.task('export', ({ tenant }: { tenant: number }) => `${tenant}.csv`, { maxRunning: 2, per: 'kwarg:tenant' })

const refused = new Set<string>()

/** Stands for an API that refuses the first call of each account. */
async function post(account: string, prompt: string) {
  if (refused.has(account)) return new Response(`answer to ${prompt}`)
  refused.add(account)
  return new Response(null, { status: 429, headers: { 'Retry-After': '1' } })
}

async function ask(account: string, prompt: string) {
  const response = await post(account, prompt)
  if (response.status === 429) throw new RateLimited('429', { after: response.headers.get('Retry-After') })
  return response.text()
}
worker.task('ask', ask, { maxRunning: 2, per: 'arg:0' })

const complete = async (prompt: string) => ({ text: `summary of ${prompt}`, tokens: 30 })

async function summarize(prompt: string) {
  const began = performance.now()
  const reply = await complete(prompt)
  await sleep(Math.max(0, began + (4000 * reply.tokens) / TOKENS_PER_SECOND - performance.now()))
  return reply.text
}
worker.task('summarize', summarize, { maxRunning: 4 })

await worker.run()
