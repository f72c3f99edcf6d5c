'use strict'
// Tasks of magne-actors. The beginning of magne-worker.js is the manual.
const { setTimeout } = require('node:timers/promises')
const { Discard, Worker, current } = require('./magne-worker')

const worker = new Worker({ concurrency: 10 })

worker.task('hello', (name) => {
  console.log('hello, %s', name) // a line of the log
})

worker.task('nap', async (seconds) => {
  if (!(seconds >= 0)) throw new Discard('not a time') // a dead letter: it would fail the next time, too
  await setTimeout(seconds * 1000, null, { signal: current().signal })
})

worker.run()
