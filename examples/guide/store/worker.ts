import { randomUUID } from 'node:crypto'
import { Worker, current } from 'magne-actors'
import { charge, exportCsv, reindex, remind, scan } from './tasks.ts'

const worker = new Worker()

worker.task(exportCsv, (month) => {
  const t = current()
  t.progress(40, 'page 4 of 10')
  return `${month}.csv`
})

worker.task(reindex, ({ product }) => `indexed ${product}`, { unique: 'kwarg:product' })
worker.task(scan, (library) => `scanned ${library}`)
worker.task(remind, (text) => text)
worker.task(charge, (order) => `receipt ${randomUUID()} for order ${order}`) // differs in each run

await worker.run()
