import { Jobs, job } from 'magne-actors'
import { exportCsv, mail } from './tasks.ts'

const jobs = new Jobs({ queue: 'work' })

const id = await jobs.send(exportCsv, { account: 'ada', since: '2030-01-01' })
const path = await jobs.wait(id, exportCsv) // waits for the result
await jobs.options({ delay: 600 }).send(mail, 'ada', path)
console.log(path)

const users = ['ada', 'grace']
await jobs.sendMany(
  mail,
  users.map((user) => [user, path]),
)
const ids = await jobs.sendMany(users.map((user) => job(mail, user, path).options({ id: `mail-${user}` })))
console.log(ids.join(' '))
await jobs.close()
