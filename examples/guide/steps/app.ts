import { Jobs } from 'magne-actors'

const jobs = new Jobs({ queue: 'work' })

const id = await jobs.send('order', 17)
await jobs.signal(id, 'approved', 'ada')
console.log(await jobs.wait(id))
console.log(...((await jobs.call('thumbnails', [64, 128])) as string[]))
await jobs.close()
