// handlers.ts
import { Worker, current } from 'magne-actors'
import { exportCsv, mail } from './tasks.ts'

export const worker = new Worker({ concurrency: 20 })

worker.task(
  exportCsv,
  async ({ account, since }) => {
    const t = current()
    const path = `/files/${account}-${since.getUTCFullYear()}.csv` // since is a Date
    t.send(mail, account, path) // sent if this task succeeds
    return path
  },
  { retry: 5, timeout: 60 },
)

worker.task(mail, (to, path) => console.log('mail to %s: %s is ready', to, path))

worker.use(async (task, run) => {
  const started = Date.now()
  try {
    return await run()
  } finally {
    console.log('%s took %d ms', task.name, Date.now() - started)
  }
})
