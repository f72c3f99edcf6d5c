'use strict'
// Five programs with durable tasks. TestDurableSteps runs them under faults, and sdk/node/test/test-durable.js runs them
// with the fake.
// call(name, failures, error) stands for a request to another service, which fails that often before it succeeds.
// programs.py has the same tasks.
const { setTimeout: sleep } = require('node:timers/promises')

const HOUR = 3600

class OutOfStock extends Error {}
class RateLimited extends Error {}

exports.register = ({ Retry, WaitTimeout, current }, worker, call) => {
  worker.task(
    'purchase',
    async (failures) => {
      const t = current()
      await t.step('charge', () => call('charge'))
      try {
        await t.step('ship', () => call('ship', failures, new OutOfStock('no stock')))
      } catch (e) {
        await t.step('refund', () => call('refund'))
        throw e
      }
      return 'shipped'
    },
    { durable: true, retry: 3 },
  )

  worker.task('notify', async (turn) => {
    await call(`notify-${turn}`)
  })

  worker.task(
    'agent',
    async (turns) => {
      const t = current()
      const approvals = []
      for (let turn = 0; turn < turns; turn++) {
        await t.step('think', () =>
          call(`think-${turn}`, 2, turn % 2 ? new RateLimited('429') : new Retry('429', { after: 0.05 })),
        )
        if (turn % 2) {
          t.send('notify', turn)
          approvals.push(await t.waitFor('approved', HOUR))
        }
      }
      return approvals
    },
    { durable: true, retry: 3 },
  )

  worker.task(
    'chat',
    async (history) => {
      const t = current()
      for (let i = 0; i < 2; i++) {
        const { name, value } = await t.waitAny(['message', 'end'], HOUR)
        if (name === 'end') return history
        await t.step('reply', () => call(`reply-${history.length}`))
        history.push(value)
      }
      return t.restart(history)
    },
    { durable: true },
  )

  worker.task(
    'subscription',
    async (plan, month, seconds) => {
      const t = current()
      await t.step('bill', () => call(`bill-${month}`))
      const renewal = await t.step('renewal', () => Date.now() / 1000 + seconds)
      try {
        for (;;) {
          const { name, value } = await t.waitAny(['change', 'cancel'], renewal - Date.now() / 1000)
          if (name === 'cancel') return `cancelled ${plan}`
          plan = value
        }
      } catch (e) {
        if (!(e instanceof WaitTimeout)) throw e
        return t.restart(plan, month + 1, seconds)
      }
    },
    { durable: true },
  )

  worker.task(
    'approvers',
    (people) =>
      Promise.all(
        people.map(async (person, slowness) => {
          const t = current()
          await sleep(20 * slowness) // prepares a document
          await t.step(`ask ${person}`, () => call(`ask-${person}`))
          const answer = await t.waitFor(person, HOUR)
          await t.step(`thank ${person}`, () => call(`thank-${person}`))
          return answer
        }),
      ),
    { durable: true },
  )
}
