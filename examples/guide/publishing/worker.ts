import { Worker } from 'magne-actors'
import { count, mail } from './tasks.ts'

const worker = new Worker()

worker.task(mail, (to) => `mailed ${to}`)
worker.task(count, (text) => text.split(' ').length)

await worker.run()
