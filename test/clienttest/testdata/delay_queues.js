'use strict'
// Prints the delay queues that the Node.js client would declare, and where it would publish.
const delayQueues = require(process.env.SDK + '/delay-queues')

const lines = []
const channel = {
  assertExchange: (name, kind, { durable = true, arguments: args = {} } = {}) =>
    lines.push(['exchange', name, kind, durable, args]),
  assertQueue: (name, { durable = true, arguments: args = {} } = {}) => lines.push(['queue', name, durable, args]),
  bindQueue: (to, exchange, key) => lines.push(['binding', exchange, key, to]),
  bindExchange: (to, exchange, key) => lines.push(['binding', exchange, key, to]),
}

const [longest, delays] = process.argv.slice(2).map((text) => JSON.parse(text))
channel.assertQueue(...delayQueues.undeliveredQueue({ product: 'RabbitMQ' }))
delayQueues.declare(channel, delayQueues.levels(longest))
const routes = delays.map((seconds) => delayQueues.route(seconds, 'a.queue'))
console.log(JSON.stringify({ topology: lines, routes, exit: delayQueues.exit('a.queue')[2] }))
