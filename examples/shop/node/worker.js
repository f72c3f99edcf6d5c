'use strict'
// The tasks of the shop.
const { Discard, Worker, current } = require('../../../sdk/node') // or 'magne-actors' if the package is installed

const worker = new Worker()
const CENTS = new Map([
  ['tea', 450],
  ['cup', 700],
])

worker.task('price', (items) => {
  let sum = 0
  for (const item of items) {
    const cents = CENTS.get(item)
    if (!cents) throw new Discard(`we have no ${item}`)
    sum += cents
  }
  return sum
})
worker.task('charge', (customer, cents) => {
  const t = current()
  t.send('mail', customer, `you have paid ${cents}`) // sent only if this task succeeds
})
worker.task('ship', (customer) => `a parcel for ${customer}`)
worker.task('mail', (to, text) => console.log(`mail to ${to}: ${text}`))

worker.run()
