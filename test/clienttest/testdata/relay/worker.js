'use strict'
// See TestJobsFromTasks.
const { Discard, Worker, current } = require('../../../../sdk/node')

const worker = new Worker()
worker.task('relay', (queue, name) => {
  process.stdout.write(`I am ${current().jobId}\n`)
  current().options({ queue }).send('first', 'a "b" \\ ü\t<\n\n')
  if (name === 'fail') throw new Discard('as asked')
  current().options({ queue, delay: 1 }).send(name, 1)
})
worker.run()
