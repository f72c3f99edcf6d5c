'use strict'
// The set-up of the README, for `magne-actors run worker.js`. With the argument `feed`, it sends the jobs.
const { Jobs, Worker } = require(process.env.BENCH_NODE_SDK)
const tally = require('./tally')

if (process.argv[2] === 'feed') {
  const jobs = new Jobs({ queue: 'work' })
  require('./feed').serve({
    many: (calls) => jobs.sendMany('chore', calls),
    'one-send': (args) => jobs.send('chore', ...args),
    wait: async (args) => jobs.wait(await jobs.send('chore', ...args)),
    call: (args) => jobs.call('chore', ...args),
  })
} else {
  const { CONCURRENCY } = process.env
  const worker = new Worker(CONCURRENCY ? { concurrency: Number(CONCURRENCY) } : {})
  worker.task('chore', tally.chore)
  worker.run()
}
