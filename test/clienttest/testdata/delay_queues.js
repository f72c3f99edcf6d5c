'use strict'
// Prints the delay queues that the Node.js client would declare, and where it would publish.
const delayQueues = require(process.env.SDK + '/delay-queues')

const lines = []
const channel = {
  assertExchange: (name, kind, { durable = true, arguments: args = {} } = {}) => lines.push(['exchange', name, kind, durable, args]),
  assertQueue: (name, { durable = true, arguments: args = {} } = {}) => lines.push(['queue', name, durable, args]),
  bindQueue: (to, exchange, key) => lines.push(['binding', exchange, key, to]),
  bindExchange: (to, exchange, key) => lines.push(['binding', exchange, key, to]),
}

delayQueues.declare(channel)
const routes = JSON.parse(process.argv[2]).map((seconds) => delayQueues.route(seconds, 'a.queue'))
console.log(JSON.stringify({ topology: lines, routes, exit: delayQueues.exit('a.queue')[2] }))
