import { Jobs } from 'magne-actors'
import { charge, exportCsv, reindex, remind, scan } from './tasks.ts'

const jobs = new Jobs({ queue: 'work', recordQueued: true })

const jobId = await jobs.send(exportCsv, '2026-11')
let status = await jobs.status(jobId, exportCsv) // status.state, status.progress, status.result, status.error
const file = await jobs.wait(jobId, exportCsv, { timeout: 60 })
status = await jobs.status(jobId, exportCsv)
console.log(file, status.state)

const page = await jobs.list({ state: 'done', task: exportCsv, limit: 20 }) // for the next page, pass after: page.next
const counts = await jobs.counts('work')
console.log(page.jobs.length, counts.failed)

await jobs.options({ id: 'scan-films', unlessPending: true }).send(scan, 'films')
const report = await jobs.wait('scan-films', scan)
console.log(report)

const later = await jobs.options({ delay: 3600 }).send(scan, 'music')
const pending = await jobs.list({ task: scan, state: 'waiting' })
for (const { id } of pending.jobs) await jobs.cancel(id)
console.log((await jobs.status(later)).state)

console.log(await jobs.wait(await jobs.send(reindex, { product: 17 })))

await jobs.options({ id: 'reminder-17', delay: 3600, replace: true }).send(remind, 'call Ada')
console.log((await jobs.cancel('reminder-17')).state)
await jobs.options({ id: 'reminder-17', replace: true }).send(remind, 'call Ada now')
console.log(await jobs.wait('reminder-17'))

// docs/idempotency.md
const first = await jobs.options({ id: 'charge-17' }).call(charge, 17)
const again = await jobs.options({ id: 'charge-17' }).call(charge, 17) // does not run, and returns the first result
console.log(first === again ? 'ran once' : 'ran twice')
await jobs.close()
