'use strict'
// A magne-actors worker whose jobs have five empty steps.
const { Worker, current } = require(process.env.BENCH_NODE_SDK)
const tally = require('./tally')

const worker = new Worker({ concurrency: Number(process.env.CONCURRENCY) })
worker.task('chore', async (index) => {
  for (let i = 0; i < 5; i++) await current().step(`step-${i}`, async () => i)
  tally.done(index)
})
worker.run()
