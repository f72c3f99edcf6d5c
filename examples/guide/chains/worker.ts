import { Worker, current } from 'magne-actors'
import { charge, mail, price } from './tasks.ts'

const worker = new Worker()

worker.task(price, (items) => 450 * items.length)

worker.task(charge, (cents) => {
  const t = current()
  t.send(mail, `you have paid ${cents}`)
  return `receipt for ${cents}`
})

worker.task(mail, (text) => `mailed: ${text}`)

await worker.run()
