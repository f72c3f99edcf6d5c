'use strict'
// Compares the time of Jobs.send with a confirmed amqplib publish, in ms. Arguments: URL COUNT.
const sdk = require.resolve('../sdk/node')
const { connect } = require(require.resolve('amqplib', { paths: [sdk] }))
const { Jobs } = require(sdk)

async function main (url, count) {
  const connection = await connect(url)
  const channel = await connection.createConfirmChannel()
  const queue = `bench-jobs-${Date.now()}`
  await channel.assertQueue(queue, { arguments: { 'x-queue-type': 'quorum', 'x-expires': 60_000 } })
  const jobs = new Jobs(url, { queue })
  const body = Buffer.from('{"task":"t","args":["x"]}')
  const sends = {
    library_ms: () => new Promise((resolve, reject) => {
      channel.sendToQueue(queue, body, { persistent: true, mandatory: true }, (e) => e ? reject(e) : resolve())
    }),
    jobs_ms: () => jobs.send('t', 'x'),
  }
  const took = { library_ms: [], jobs_ms: [] }
  for (let i = 0; i < count; i++) {
    for (const [name, send] of Object.entries(sends)) {
      const begin = performance.now()
      await send()
      took[name].push(performance.now() - begin)
    }
  }
  const [library, ours] = Object.values(took).map((times) => times.slice(count / 10).sort((a, b) => a - b)[Math.floor(0.45 * count)])
  console.log(JSON.stringify({ library_ms: library, jobs_ms: ours, ratio: ours / library }))
  await jobs.close()
  await connection.close()
}

main(process.argv[2], Number(process.argv[3]))
