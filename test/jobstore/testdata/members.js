'use strict'
// The worker of members_program_test.go. members.py has the same tasks.
const fs = require('node:fs')
const { Discard, Worker, current, job } = require('../../../sdk/node')

const worker = new Worker()
const path = (suffix) => `${process.env.EFFECTS}/${current().jobId.split('/')[0]}${suffix}`
const effect = (text) => fs.appendFileSync(path(''), `${text}\n`)

function check(suffix) {
  if (fs.existsSync(path(suffix))) throw new Discard('the service has refused it')
}

worker.task('part', (n) => {
  if (n === 2) check('.broken')
  effect(n)
  return n
})
worker.task(
  'parent',
  async (how) => {
    const t = current()
    const jobs =
      how === 'nested' ? [job('parent', 'strict')] : [1, 2].map((n) => job('part', n).options({ queue: 'parts' }))
    const members = await t.gather('g', jobs, 3600)
    const isStrict = how === 'strict' || how === 'nested'
    if (isStrict && members.some((m) => m.state !== 'done')) throw new Discard('a member is not done')
    const results = members.map((m) => (m.state === 'done' ? m.result : m.state))
    if (how === 'refunds' && results.includes('failed')) await t.step('refund', () => effect('refund'))
    await t.step('save', () => check('.unsaved'))
    return results
  },
  { durable: true },
)
worker.run()
