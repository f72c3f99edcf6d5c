import { setTimeout as sleep } from 'node:timers/promises'
import { Worker, current } from 'magne-actors'

const worker = new Worker()

worker.task(
  'slow',
  async () => {
    const t = current()
    await sleep(60_000, null, { signal: t.signal }) // rejects after a second
  },
  { timeout: 1, retry: 1 },
)

await worker.run()
