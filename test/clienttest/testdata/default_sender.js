'use strict'
// Sends a job with a Jobs that has no URL for each line of its input, and prints SENT or the error.
const { createInterface } = require('node:readline')
const { Jobs } = require(process.env.SDK)

const jobs = new Jobs({ queue: 'target', timeout: 60 })

async function main() {
  for await (const _ of createInterface(process.stdin)) {
    try {
      await jobs.send('hello')
      console.log('SENT')
    } catch (e) {
      console.log(e.name, e.message)
    }
  }
  await jobs.close()
}

main()
