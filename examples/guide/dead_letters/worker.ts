import { existsSync, writeFileSync } from 'node:fs'
import { Discard, Worker, current, define } from 'magne-actors'

const worker = new Worker()
const exportCsv = define<[exportId: number]>('export').returns<string>()

function markFailed(exportId: number, message: string): void {
  writeFileSync('failed.txt', `export ${exportId} failed: ${message}\n`)
}

worker.task(exportCsv, (exportId) => {
  if (!existsSync('template.txt')) throw new Discard('no template')
  return `${exportId}.csv`
})

worker.onFailure(exportCsv, (exportId) => {
  const t = current()
  markFailed(exportId, t.failure.message)
})

await worker.run()
