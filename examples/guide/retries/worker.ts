import { Discard, Retry, Worker, current } from 'magne-actors'

const worker = new Worker()

class Declined extends Error {}

function pay(order: number): string {
  throw new Declined(`the card for order ${order} was declined`)
}

/** Stands in for an HTTP client. The page /busy fails on the first attempt. */
function get(url: string, attempt: number): number {
  if (url === '/busy') return attempt === 1 ? 500 : 200
  return 404
}

worker.task('charge', pay, { retry: { maxAttempts: 20, max: '4h', discardOn: [Declined] } })

function fetchPage(url: string): string {
  const t = current()
  const status = get(url, t.attempt)
  if (status === 404) throw new Discard('no such page')
  if (status === 429) throw new Retry('rate limited', { after: 60 })
  if (status !== 200) throw new Error(`status ${status}`)
  return `fetched in attempt ${t.attempt}`
}

worker.task('fetch', fetchPage, { retry: { maxAttempts: 3, initial: 0.1 } })

await worker.run()
