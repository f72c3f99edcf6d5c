'use strict'
// Calls tasks, and prints the results: URL QUEUE.
const { Jobs } = require(process.env.SDK)

const [url, queue] = process.argv.slice(2)
const jobs = new Jobs(url, { queue }).options({ wait: 60 })

const error = (jobs, task) => jobs.call(task).catch((e) => [e.name, e.kind ?? ''])

async function main() {
  const late = await error(jobs.options({ wait: 0.05 }), 'nap') // the reply arrives after the call has timed out
  const sums = await Promise.all(Array.from({ length: 20 }, async (_, i) => (await jobs.call('add', i, 1)).sum))
  console.log(
    JSON.stringify({ sums, late, failed: await error(jobs, 'refuse'), nothing: (await error(jobs, 'nap')) ?? null }),
  )
  await jobs.close()
}

main()
