import { open } from 'node:fs/promises'
import { Discard, StepFailed, WaitTimeout, Worker, current, job } from 'magne-actors'
import { z } from 'zod'

const worker = new Worker()

const charge = (orderId: number) => `payment-${orderId}`
const ship = (orderId: number) => console.log('shipped', orderId)
const refund = (payment: string) => console.log('refunded', payment)

worker.task(
  'order',
  async (orderId: number) => {
    const t = current()
    const payment = await t.step('charge', () => charge(orderId))
    try {
      const name = await t.waitFor('approved', 7 * 86400, z.string())
      await t.step('ship', () => ship(orderId))
      return `approved by ${name}`
    } catch (error) {
      if (error instanceof WaitTimeout || error instanceof StepFailed) await t.step('refund', () => refund(payment))
      throw error
    }
  },
  { durable: true },
)

worker.task('resize', (width: number) => `${width}.png`)

worker.task(
  'thumbnails',
  async (widths: number[]) => {
    const t = current()
    const members = await t.gather(
      'resize',
      widths.map((w) => job('resize', w)),
      3600,
    )
    for (const m of members) {
      if (m.error || m.state !== 'done') throw new Discard(`${m.id} is ${m.state} and has no result`)
    }
    return members.map((m) => m.result)
  },
  { durable: true },
)

worker.task(
  'report',
  async () => {
    const t = current()
    t.throwOnSuspend()
    const file = await open('report.txt', 'a')
    try {
      await t.step('write', () => file.appendFile('done\n'))
    } finally {
      await file.close()
    }
  },
  { durable: true },
)

worker.task(
  'trial',
  async (customer: number) => {
    const t = current()
    let cancelled = false
    const listen = async () => {
      await t.waitFor('cancel', 366 * 86400)
      cancelled = true
    }
    await Promise.race([listen(), t.sleep('trial', 7 * 86400)])
    for (let month = 1; month <= 12 && !cancelled; month++) {
      await t.step(`charge ${month}`, () => charge(customer))
      await t.sleep('month', 30 * 86400)
    }
    return cancelled
  },
  { durable: true },
)

worker.task(
  'fulfil',
  async (orderId: number, payment: string) => {
    const t = current()
    const deadline = new AbortController()
    const { signal } = deadline
    void t.sleep('deadline', 2 * 86400, { signal }).then(() => deadline.abort())
    try {
      await t.waitFor('packed', 7 * 86400, { signal })
      await t.step('ship', () => ship(orderId))
      return 'shipped'
    } catch (error) {
      if (!signal.aborted) throw error
      await t.step('refund', () => refund(payment))
      return 'refunded'
    }
  },
  { durable: true },
)

await worker.run()
