import { Jobs } from 'magne-actors'
import { count, mail } from './tasks.ts'

const jobs = new Jobs({ queue: 'work' })

const jobId = await jobs.send(mail, 'ada@example.com')
await jobs.options({ id: 'welcome-17', expires: 3600 }).send(mail, 'bob@example.com')
console.log(await jobs.wait(jobId))
console.log(await jobs.wait('welcome-17'))

const ids = await jobs.sendMany(mail, [['cy@example.com'], ['di@example.com']])
console.log(await jobs.wait(ids[1]))

const words = await jobs.options({ wait: 30 }).call(count, 'to be or not to be')
console.log(words)

const tomorrow = new Date(Date.now() + 24 * 3600 * 1000)
await jobs.options({ delay: 600 }).send(mail, 'ada@example.com') // in ten minutes
await jobs.options({ at: tomorrow }).send(mail, 'bob@example.com')
await jobs.close()
