'use strict'
// The tasks that magne-actors runs.
const { setTimeout } = require('node:timers/promises')
const { Discard, Worker, current } = require('magne-actors')

const worker = new Worker({ concurrency: 10 })

worker.task('hello', (name) => {
  console.log('hello, %s', name) // output goes to the magne-actors log
})

worker.task('nap', async (seconds) => {
  const t = current()
  // Discard sends the job to the dead-letter queue without a retry.
  if (!(seconds >= 0)) throw new Discard('seconds must be a non-negative number')
  await setTimeout(seconds * 1000, null, { signal: t.signal })
})

worker.run()
