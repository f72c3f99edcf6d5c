'use strict'
const { Worker } = require('../../../../sdk/node')

const worker = new Worker()
worker.task('report', (kind) => console.log(`a ${kind} report`))
worker.schedule('report', { every: 1, args: ['brief'] })
worker.schedule('report', {
  name: 'nightly',
  cron: process.argv[2],
  timezone: 'Europe/Berlin',
  jitter: 30,
  missed: 'skip',
  args: ['full'],
})
worker.schedule('report', {
  name: 'off',
  every: '1d12h',
  expires: '10m',
  headers: { tenant: 'acme' },
  enabled: false,
  args: ['off'],
})
worker.run()
