'use strict'
// Sends the batches of jobs that arrive on stdin: see childFeed in ../feed.go.
const readline = require('node:readline')

async function timeEach(operation, calls) {
  const milliseconds = []
  for (const args of calls) {
    const began = performance.now()
    await operation(args)
    milliseconds.push(performance.now() - began)
  }
  return JSON.stringify(milliseconds)
}

async function sendBatch(operations, { First, Seconds, Text, Timed }) {
  const calls = Seconds.map((seconds, i) => [First + i, seconds, Text])
  if (Timed) return timeEach(operations[Timed], calls)
  if (calls.length === 1) {
    await operations['one-send'](calls[0])
  } else {
    for (let i = 0; i < calls.length; i += 500) await operations.many(calls.slice(i, i + 500))
  }
  return 'accepted'
}

/** `operations` has `many`, which sends a list of jobs, and a function for each timed workload. */
exports.serve = async (operations) => {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    sendBatch(operations, JSON.parse(line)).then(console.log)
  }
  process.exit()
}
