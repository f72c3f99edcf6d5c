// A type test, compiled inside examples/typescript against the installed package. tsc fails if a line
// marked @ts-expect-error is accepted.
import { Jobs, PartlySent, RESULT, Worker, current, define, job } from 'magne-actors'
import { z } from 'zod'
import { exportCsv, mail } from './tasks.js'

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false
declare function is<Want>(): <Got>(value: Got, ...mismatch: Same<Got, Want> extends true ? [] : [never]) => void

const count = define('count', {
  input: z.string().transform(Number),
  output: z.iso.datetime().transform((text) => new Date(text)),
})
const remind = define<[when: Date, note?: string]>('remind').returns<{ next: Date }>()
const tick = define('tick', { queue: 'clock' })
const request = { account: 'a', since: new Date() }

await using jobs = new Jobs('amqps://mq', { queue: 'work', tls: { caFile: 'ca.pem' } })
const worker = new Worker()

is<string>()(await jobs.send(exportCsv, request))
is<string[]>()(
  await jobs.options({ at: new Date(), headers: { a: 'b' } }).sendMany(
    mail,
    ['a'].map((to) => [to, 'text']),
  ),
)
is<{ url: string }>()(await jobs.call(exportCsv, request))
is<string[]>()(await jobs.sendMany([job(tick).options({ id: 'a' }), job(count, '1')]))
is<Date>()(await jobs.call(count, '1'))
is<{ next: string }>()(await jobs.call(remind, new Date()))
is<{ url: string }>()(
  await jobs.chain(job(tick), job(mail, RESULT, 'text'), job(exportCsv, request).options({ delay: 1 })).call(),
)
is<number>()(await jobs.call<number>('by.name', 1, 2))
is<string>()(await jobs.chain(...[job('a'), job('b')]).send())
worker.task(exportCsv, async ({ since }) => {
  is<Date>()(since)
  return { url: '' }
})
worker.task(count, (n) => {
  is<number>()(n)
  return ''
})
worker.task(remind, (when) => {
  is<string>()(when)
  return { next: new Date() }
})
worker.task(tick, () => current().options({ delay: 1 }).send(mail, 'a', 'text'))
worker.task('by.name', (a: number) => a)
worker.use(async (task, run) => {
  is<string>()(task.jobId)
  return await run()
})
worker.schedule(tick, { every: '1h' })
worker.schedule(mail, { every: '1h', args: ['a', 'text'] })
is<string>()((await Jobs.fake({ worker }).drain())[0].task)
is<{ url: string } | undefined>()((await jobs.status('id', exportCsv)).result)
is<Date>()(await jobs.wait('id', count, { timeout: 60 }))
is<number>()(await jobs.wait<number>('id', { timeout: 60 }))
is<boolean>()((await jobs.cancel('id')).finished)
is<{ at: string }>()(await current().step('a', async () => ({ at: new Date() })))
is<number | null>()(await current().step('a', () => [1].find(Boolean)))
is<number>()(await current().waitFor('a', 60, z.string().transform(Number)))
is<'a' | 'b'>()((await current().waitAny(['a', 'b'], 60)).name)
is<number>()(await current().step('a', () => 1, { retry: { maxAttempts: 3 } }))
is<boolean>()(await current().step('a', ({ signal }) => signal.aborted, { timeout: 30 }))
is<Date | undefined>()((await current().gather('a', [job(tick), job(count, '1')], 60))[1].result)
is<(Date | undefined)[]>()(
  (
    await current().gather(
      'a',
      ['1'].map((n) => job(count, n)),
      60,
    )
  ).map(({ result }) => result),
)
is<boolean>()((await jobs.signal('id', 'approved', { by: 'ada' })).finished)
const client = { query: async (_sql: string, _values?: unknown[]) => ({ rows: [] }) }
is<string>()(await jobs.within(client).send(exportCsv, request))
export const unsent = (e: unknown) =>
  e instanceof PartlySent && e.results.flatMap((result) => (typeof result === 'string' ? [] : result.id))

// @ts-expect-error: a pool is not a transaction
jobs.within({ ...client, idleCount: 0 })
// @ts-expect-error: a missing field
jobs.send(exportCsv, { since: new Date() })
// @ts-expect-error: a misspelt field
jobs.send(exportCsv, { ...request, acount: 'a' })
// @ts-expect-error: a missing argument
jobs.send(mail, 'a')
// @ts-expect-error: an argument too many
jobs.send(tick, 1)
// @ts-expect-error: the sender passes the schema's input, not its output
jobs.call(count, 1)
// @ts-expect-error: a wrong argument in a batch
jobs.sendMany(mail, [['a', 1]])
// @ts-expect-error: each job of a batch is an array
jobs.sendMany(count, ['1'])
// @ts-expect-error: a wrong argument in a chain
job(mail, RESULT, 1)
// @ts-expect-error: a wrong argument of a child job
current().send(mail, 1, 'text')
// @ts-expect-error: a wrong argument of a child job with options
current().options({ delay: 1 }).send(mail)
// @ts-expect-error: a schedule without the task's arguments
worker.schedule(mail, { every: '1h' })
jobs.schedule('acme/mail', mail, { every: '1h', args: ['a', 'b'] }).then(({ next }) => next?.getTime())
// @ts-expect-error: a stored schedule without the task's arguments
jobs.schedule('acme/mail', mail, { every: '1h' })
// @ts-expect-error: the name is the first argument
jobs.schedule('acme/mail', 'mail', { every: '1h', name: 'other' })
// @ts-expect-error: a hold needs a duration
jobs.hold(mail, 'acme')
// @ts-expect-error: a wrong result
worker.task(exportCsv, () => ({ url: 1 }))
// @ts-expect-error: without a schema, a Date arrives as a string
worker.task(remind, (when: Date) => ({ next: when }))
// @ts-expect-error: an unknown option
jobs.options({ dealy: 1 })
// @ts-expect-error: at is a Date
jobs.options({ at: 'tomorrow' })
// @ts-expect-error: an unknown TLS option
new Jobs('amqps://mq', { tls: { ca: 'ca.pem' } })
// @ts-expect-error: input is not a schema
define('a', { input: String })
Jobs.fake({ recordQueued: true }).options({ id: 'a', unlessPending: true })
// @ts-expect-error: a child job cannot share a pending job
current().options({ id: 'a', unlessPending: true })
