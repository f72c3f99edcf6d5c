'use strict'
// Sends a job with each delay, and prints for each "sent" or the error: URL QUEUE DELAY...
const { Jobs } = require(process.env.SDK)

async function main() {
  const [url, queue, ...delays] = process.argv.slice(2)
  const jobs = new Jobs(url, { queue, timeout: 120 })
  const results = []
  for (const delay of delays) {
    results.push(
      await jobs
        .options({ delay: Number(delay) })
        .send('nap')
        .then(
          () => 'sent',
          (e) => e.message,
        ),
    )
  }
  await jobs.close()
  console.log(JSON.stringify(results))
}

main()
