import assert from 'node:assert/strict'
import { Jobs } from 'magne-actors'

const jobs = new Jobs({ queue: 'work' })

const id = await jobs.send('order', 17)
await jobs.signal(id, 'approved', 'ada')
console.log(await jobs.wait(id))
console.log(...((await jobs.call('thumbnails', [64, 128])) as string[]))

const fulfilment = await jobs.send('fulfil', 18, 'payment-18')
await jobs.signal(fulfilment, 'packed')
assert.equal(await jobs.wait(fulfilment), 'shipped')

const trial = await jobs.send('trial', 7)
await jobs.signal(trial, 'cancel')
assert.equal(await jobs.wait(trial), true)
await jobs.close()
