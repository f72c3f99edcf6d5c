// The code of the tasks. magne-actors starts this program.
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker, current } from 'magne-actors'
import { exportCsv, mail } from './tasks.js'

const worker = new Worker({ concurrency: 20 })

worker.use((task, run) => {
  console.log('%s for request %s', task.name, task.headers['request-id'] ?? 'unknown')
  return run()
})

worker.task(exportCsv, async ({ account, since }) => {
  // since is a Date
  const t = current()
  for (let page = 1; page <= 4; page++) {
    await sleep(750, null, { signal: t.signal }) // the real work goes here; cancelling aborts it
    t.progress(25 * page, `page ${page} of 4`)
  }
  const url = `/files/${since.getUTCFullYear()}/${t.jobId}.csv`
  t.send(mail, `${account}@example.com`, `Your export is at ${url}`) // sent if this task succeeds
  return { url }
})

worker.task(mail, (to, text) => console.log('mail to %s: %s', to, text))

await worker.run()
