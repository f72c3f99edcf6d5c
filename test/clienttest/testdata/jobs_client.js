'use strict'
// Sends jobs while connections are cut, and prints what arrives: URL QUEUE.
const net = require('node:net')
const { once } = require('node:events')
const amqp = require('amqplib')
const { Jobs } = require(process.env.SDK)

const [url, queue] = process.argv.slice(2)

/** A proxy whose connections can be cut. */
async function proxy(host, port) {
  const sockets = new Set()
  const server = net.createServer((near) => {
    const far = net.connect(port, host)
    for (const socket of [near, far]) {
      sockets.add(socket)
      socket.on('error', () => {})
      socket.on('close', () => {
        near.destroy()
        far.destroy()
        sockets.delete(socket)
      })
    }
    near.pipe(far)
    far.pipe(near)
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = /** @type {import('node:net').AddressInfo} */ (server.address())
  return {
    port: String(address.port),
    close: () => server.close(),
    cut: () => sockets.forEach((socket) => socket.destroy()),
  }
}

async function error(jobs) {
  return jobs.send('hello').then(
    () => 'sent',
    (e) => e.name,
  )
}

async function main() {
  const connection = await amqp.connect(url)
  const channel = await connection.createChannel()
  await channel.assertQueue(queue, { arguments: { 'x-expires': 600_000 } })
  const broker = new URL(url)
  const way = await proxy(broker.hostname, broker.port)
  broker.port = way.port
  const jobs = new Jobs(broker.href, { queue, timeout: 60 })

  const ids = new Set()
  let confirmed = 0
  for (let round = 0; round < 5; round++) {
    const sends = Array.from({ length: 200 }, async (_, i) => {
      ids.add(await jobs.send('count', round, i))
      if (++confirmed % 200 === 50) way.cut() // while the other jobs are being sent
    })
    await Promise.all(sends)
  }
  const due = Date.now() + 500
  ids.add(await jobs.options({ delay: 0.5, id: 'later', expires: 60 }).send('nap', 1))
  const missing = jobs.options({ queue: queue + '.none' })
  const seen = { ids: ids.size, missing: [await error(missing), await error(missing.options({ delay: 1 }))] }

  const arrived = new Set()
  await new Promise((resolve) =>
    channel.consume(
      queue,
      ({ properties, content }) => {
        arrived.add(properties.messageId)
        if (properties.messageId === 'later') {
          seen.last = JSON.parse(content.toString())
          seen.early = Date.now() < due
          seen.headers = Object.keys(properties.headers)
            .filter((name) => name.startsWith('x-magne-'))
            .sort()
        }
        if (arrived.size === ids.size) resolve()
      },
      { noAck: true, consumerTag: 'last' },
    ),
  )
  seen.strangers = [...arrived].filter((id) => !ids.has(id))
  await jobs.close()
  way.close()
  await channel.cancel('last')
  await channel.deleteQueue(queue)
  await connection.close()
  console.log(JSON.stringify(seen))
}

main()
