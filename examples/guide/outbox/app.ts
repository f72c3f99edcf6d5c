import { Jobs } from 'magne-actors'
import { client } from './database.ts'

const jobs = new Jobs({ queue: 'work' })

await client.query('BEGIN')
await client.query('UPDATE orders SET paid = true WHERE id = 17')
const jobId = await jobs.within(client).send('receipt', 17)
await client.query('COMMIT')

console.log(await jobs.wait(jobId))
await jobs.close()
