import { appendFile } from 'node:fs/promises'
import { StepFailed, WaitTimeout, Worker, current, job } from 'magne-actors'

const PAGE = 500
const DAY = 86400

const worker = new Worker({ concurrency: 4 })

worker.task('report', (customer: string) => `${customer}.csv`, { maxRunning: 2, per: 'arg:0' })

function importRow(_file: string, number: number) {
  if (number === 7) throw new Error('no address')
}
worker.task('importRow', importRow, { retry: { maxAttempts: 2, initial: 0.1 } })

const saveErrors = (file: string, errors: string[]) => console.log(file, errors)

worker.task('mail', (file: string, failed: number) => `${file} is imported, and ${failed} row failed`)

async function importFile(file: string, total: number, start = 0, failed = 0) {
  const t = current()
  t.progress((100 * start) / Math.max(total, 1), `${failed} failed`)
  const end = Math.min(start + PAGE, total)
  const page = Array.from({ length: end - start }, (_, i) => job('importRow', file, start + i))
  const rows = await t.gather('rows', page, DAY)
  const errors = rows.filter((row) => row.state !== 'done').map((row) => row.error?.message ?? row.state)
  await t.step('errors', () => saveErrors(file, errors))
  if (end < total) await t.restart(file, total, end, failed + errors.length)
  t.send('mail', file, failed + errors.length)
}
worker.task('importFile', importFile, { durable: true })

const refused = new Set<string>()

/** Stands for a customer's server, which refuses the first request for each event. */
async function post(customer: string, event: string) {
  if (!refused.has(event)) {
    refused.add(event)
    throw new Error('503')
  }
  await appendFile(`${customer}.log`, `${event}\n`)
}

async function webhooks(customer: string) {
  const t = current()
  try {
    const event = await t.waitFor<string>('event', 30 * DAY)
    await t.step('post', () => post(customer, event))
  } catch (error) {
    if (error instanceof StepFailed) console.log(`gave up an event of ${customer}: ${error.message}`)
    else if (!(error instanceof WaitTimeout)) throw error
  }
  await t.restart(customer)
}
worker.task('webhooks', webhooks, { durable: true, retry: 20 })

await worker.run()
