'use strict'
// Runs BullMQ. The argument is `work [CONCURRENCY]`, `many SIZE` to measure addBulk, `feed`, which reads
// batches of jobs from stdin as ../feed.go describes, or `remove` to delete the queue.
// With KEEP set, the worker keeps completed jobs, which is BullMQ's default.
const { Queue, QueueEvents, Worker } = require('bullmq')
const Redis = require('ioredis')
const tally = require('./tally')

const name = process.env.BENCH_QUEUE
const connection = new Redis(process.env.BENCH_URL, { maxRetriesPerRequest: null })
const add = (queue, calls) => queue.addBulk(calls.map((data) => ({ name: 'chore', data })))

const commands = {
  work(concurrency) {
    const options = { connection }
    if (concurrency) options.concurrency = Number(concurrency)
    // waitUntilFinished fails for a job that is already removed.
    if (!process.env.KEEP && process.env.BENCH_WORK !== 'wait') options.removeOnComplete = { count: 0 }
    new Worker(name, (job) => tally.chore(...job.data), options).on('error', console.error)
  },
  many(size) {
    const queue = new Queue(name, { connection })
    return tally.sendAll(Number(size), (calls) => add(queue, calls))
  },
  async feed() {
    const queue = new Queue(name, { connection })
    // Reading the events takes CPU time, so only the workload that needs them does it.
    const events = process.env.BENCH_WORK === 'wait' ? new QueueEvents(name, { connection }) : undefined
    await events?.waitUntilReady()
    await require('./feed').serve({
      many: (calls) => add(queue, calls),
      'one-send': (args) => queue.add('chore', args),
      wait: async (args) => (await queue.add('chore', args)).waitUntilFinished(events),
    })
  },
  async remove() {
    await connection.flushdb() // the benchmark has started this Redis, and runs one trial at a time
    process.exit()
  },
}
commands[process.argv[2]](process.argv[3])
