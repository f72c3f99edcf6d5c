'use strict'
// Calls tasks, and prints the results: URL QUEUE FILE.
const fs = require('node:fs')
const { Jobs } = require(process.env.SDK)

const [url, queue, file] = process.argv.slice(2)
const jobs = new Jobs(url, { queue, timeout: 60 }).options({ wait: 60 })

const error = (jobs, task, ...args) => jobs.call(task, ...args).catch((e) => [e.name, e.kind ?? ''])

async function main() {
  const late = await error(jobs.options({ wait: 0.05 }), 'wait_for', file)
  fs.writeFileSync(file, '') // the reply arrives after the call has timed out
  const sums = await Promise.all(Array.from({ length: 20 }, async (_, i) => (await jobs.call('add', i, 1)).sum))
  const failed = await error(jobs, 'refuse')
  console.log(JSON.stringify({ sums, late, failed, nothing: (await error(jobs, 'wait_for', file)) ?? null }))
  await jobs.close()
}

main()
