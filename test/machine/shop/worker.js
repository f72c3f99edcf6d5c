'use strict'
// The Node.js worker that runs in the guest.
const { readFileSync } = require('node:fs')
const { Worker } = require('magne-actors')

const worker = new Worker()
worker.task('describe', () => {
  const cgroup = readFileSync('/proc/self/cgroup', 'utf8').trim().replace('0::', '')
  const members = readFileSync(`/sys/fs/cgroup${cgroup}/cgroup.procs`, 'utf8').trim().split('\n')
  return { pid: String(process.pid), cgroup, members }
})
worker.run()
