'use strict'
// Sends jobs with priorities, with and without a delay: URL QUEUE.
const { Jobs } = require(process.env.SDK)

async function main() {
  const [url, queue] = process.argv.slice(2)
  const jobs = new Jobs(url, { queue, priorities: 9, timeout: 120 })
  await jobs.options({ id: 'later', priority: 8, delay: 0.1 }).send('nap')
  await jobs.options({ id: 'low', priority: 3, delay: 0.1 }).send('nap')
  await jobs.options({ id: 'now', priority: 8 }).send('nap')
  await jobs.close()
  console.log('{}')
}

main()
