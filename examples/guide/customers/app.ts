import { setTimeout as sleep } from 'node:timers/promises'
import { Jobs, type ListOptions, StoreUnavailable, TimeoutError } from 'magne-actors'

const jobs = new Jobs({ queue: 'work' })

await jobs.schedule('acme/report', 'report', { cron: '0 6 * * mon', timezone: 'Asia/Tokyo', args: ['acme'] })
await jobs.schedule('acme/report', 'report', { cron: '30 7 * * *', timezone: 'Asia/Tokyo', args: ['acme'] }) // changes it
const schedules = await jobs.schedules('acme/') // each has name, state, cron, last and next
await jobs.unschedule('acme/report')
console.log(schedules[0]?.name, schedules[0]?.state, schedules[0]?.cron, (await jobs.schedules()).length)

async function untilDone(change: () => Promise<unknown>) {
  for (;;) {
    try {
      return await change()
    } catch (error) {
      if (!(error instanceof StoreUnavailable)) throw error
      console.warn(`trying again: ${error.message}`)
      await sleep(1000)
    }
  }
}

await untilDone(() => jobs.schedule('acme/report', 'report', { cron: '@daily', args: ['acme'] }))

await untilDone(() => jobs.schedule('globex/report', 'report', { every: '1s', args: ['globex'] }))

/** Waits until a job matches the filters, and resolves to its result. */
async function firstResult(filters: ListOptions) {
  for (;;) {
    const [first] = (await jobs.list(filters)).jobs
    if (first) return jobs.wait(first.id)
    await sleep(200)
  }
}

console.log(await firstResult({ idPrefix: 'globex/report/', state: 'done' }))
await untilDone(() => jobs.unschedule('globex/report'))

await jobs.options({ id: 'acme/import' }).send('importFile', 'users.csv', 510)
console.log(await firstResult({ task: 'mail' }))

const page = await jobs.list({ task: 'importFile', limit: 1000 })
const latest = new Map(page.jobs.map(({ id, state, progress }) => [id, { state, progress }]))
const progress = latest.get('acme/import')?.progress
console.log(`${progress?.percent.toFixed()} %, ${progress?.message}`)

async function emit(customer: string, eventId: string, event: string) {
  await jobs.options({ id: `${customer}/webhooks`, unlessPending: true }).send('webhooks', customer)
  await jobs.signal(`${customer}/webhooks`, 'event', event, { key: eventId })
}

for (const [number, event] of ['created', 'paid', 'shipped'].entries()) {
  await emit('acme', String(number), event)
  await emit('acme', String(number), event) // a repeated event counts once
}

await jobs.hold('report', 'acme', '7d')
const held = await jobs.holds('report') // each has key and until
const waiting = await jobs.send('report', 'acme')
console.log(held[0]?.key, 'is held, and', await jobs.call('report', 'globex'), 'is ready')
try {
  console.log(await jobs.wait(waiting, { timeout: 1 }))
} catch (error) {
  if (!(error instanceof TimeoutError)) throw error
  await jobs.release('report', 'acme')
}
console.log(await jobs.wait(waiting))
await jobs.close()
