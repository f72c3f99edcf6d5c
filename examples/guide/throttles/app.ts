import { Jobs } from 'magne-actors'

const jobs = new Jobs({ queue: 'work' })

console.log(await jobs.call('geocode', 'Main Street'))
console.log(await jobs.call('export', { tenant: 7 }))
console.log(await jobs.call('ask', 'acme', 'why'))
console.log(await jobs.call('summarize', 'a book'))
await jobs.close()
