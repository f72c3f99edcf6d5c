'use strict'
// See TestUpgrade. A worker, or with the arguments URL QUEUE NAME a sender.
const fs = require('node:fs')
const path = require('node:path')
const { setTimeout } = require('node:timers/promises')
const { Discard, Jobs, Worker } = require(path.resolve(process.env.SDK))

async function send(url, queue, name) {
  const jobs = new Jobs(url, { queue, timeout: 60 }) // the first delayed job declares the delay queues
  if (name === 'refuse') {
    console.log(JSON.stringify(await jobs.send('refuse')))
  } else {
    await jobs.send('work', name)
    console.log(JSON.stringify(await jobs.options({ delay: 1 }).send('work', name + ' delayed')))
  }
  await jobs.close()
}

if (process.argv.length > 2) {
  send(...process.argv.slice(2))
} else {
  const worker = new Worker()
  worker.task('work', async (name) => {
    while (!fs.existsSync(process.env.DONE)) await setTimeout(20)
    fs.appendFileSync(process.env.DONE, name + '\n')
  })
  worker.task('refuse', () => {
    throw new Discard('as asked')
  })
  worker.run()
}
