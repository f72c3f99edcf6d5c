'use strict'
// Sends a job for each line of its input, and prints its outcome and whether the timeout has passed: URL QUEUE.
const { createInterface } = require('node:readline')
const { Jobs } = require(process.env.SDK)

const [url, queue] = process.argv.slice(2)
const jobs = new Jobs(url, { queue, timeout: 1 })

async function main() {
  for await (const _ of createInterface(process.stdin)) {
    const begin = performance.now()
    let answer = 'sent'
    try {
      await jobs.send('hello')
    } catch (e) {
      answer = e.name
      console.error(e.message)
    }
    console.log(answer, performance.now() - begin > 900 ? 'slow' : 'fast')
  }
  await jobs.close()
}

main()
