'use strict'
// Sends jobs to RabbitMQ. The argument is `many SIZE` for Jobs.sendMany, `one` for Jobs.send, or `amqplib`.
const { Jobs } = require(process.env.BENCH_NODE_SDK)
const { sendAll } = require('./tally')

const { BENCH_URL: url, BENCH_QUEUE: queue } = process.env
const senders = {
  many(size) {
    const jobs = new Jobs(url, { queue })
    return sendAll(Number(size), (calls) => jobs.sendMany('chore', calls))
  },
  one() {
    const jobs = new Jobs(url, { queue })
    return sendAll(1, ([args]) => jobs.send('chore', ...args))
  },
  async amqplib() {
    const connection = await require('amqplib').connect(url, { noDelay: true })
    const channel = await connection.createConfirmChannel()
    return sendAll(1, ([args]) => {
      channel.sendToQueue(queue, Buffer.from(JSON.stringify({ task: 'chore', args })), {
        persistent: true,
        mandatory: true,
      })
      return channel.waitForConfirms()
    })
  },
}
senders[process.argv[2]](process.argv[3])
