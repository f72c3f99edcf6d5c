import { Jobs, RESULT, job } from 'magne-actors'
import { charge, price } from './tasks.ts'

const jobs = new Jobs({ queue: 'work' })

const order = jobs.options({ id: 'order-17' }).chain(job(price, ['tea', 'cup']), job(charge, RESULT))
const receipt = await order.call()
console.log(receipt)
console.log(await jobs.wait('order-17.2/1')) // the first child job of the second step
await jobs.close()
