'use strict'
// Sends a job that makes worker.js write a file's SHA-256. Usage: send.js SOURCE TARGET.
const { Jobs } = require('../../sdk/node') // or 'magne-actors' if the package is installed

const jobs = new Jobs(process.env.AMQP_URL || 'amqp://guest:guest@127.0.0.1:5672/', { queue: 'digests' })
jobs
  .send('digest', ...process.argv.slice(2))
  .then(console.log)
  .finally(() => jobs.close())
