'use strict'
// The delay queues, in which delayed jobs wait (docs/delays.md). Names and arguments must match the
// Go package internal/delayqueue, because a queue's arguments cannot be changed.

const LEVELS = 7
const DELIVER = 'magne.v1.deliver'
const UNDELIVERED = 'magne.v1.undelivered'

/**
 * Returns the exchange and routing key that deliver a job to the queue after delay seconds.
 * @param {number} delay
 * @param {string} queue
 * @returns {[string, string]}
 */
function route(delay, queue) {
  const units = Math.ceil(delay * 8).toString(16)
  return [`magne.v1.delay.${units.length - 1}`, [...units.padStart(LEVELS, '0'), queue].join('.')]
}

/**
 * The priority that a delayed job is published with. A quorum queue of RabbitMQ 4.0 to 4.2 keeps
 * priorities above 4 apart and expires only its next message, so such a job would hold up all
 * others in its delay queue.
 * @param {number | undefined} wanted
 * @param {{product?: string, version?: string}} server
 */
function priority(wanted, { product, version = '' }) {
  return wanted && product === 'RabbitMQ' && /^4\.[0-2]\./.test(version) ? Math.min(wanted, 4) : wanted
}

/**
 * Returns the binding that routes due jobs from the delay queues to the queue.
 * @param {string} queue
 * @returns {[string, string, string]}
 */
function exit(queue) {
  return [queue, DELIVER, '*.'.repeat(LEVELS) + queue]
}

/**
 * Declares all delay queues, exchanges and bindings. Returns one promise for each request.
 * @param {import('amqplib').Channel} channel
 */
function declare(channel) {
  const dead = `magne.v1.dead.${DELIVER}`
  /** @type {Promise<unknown>[]} */
  const all = [
    channel.assertExchange(UNDELIVERED, 'fanout'),
    channel.assertExchange(DELIVER, 'topic', { arguments: { 'alternate-exchange': UNDELIVERED } }),
    channel.assertQueue(dead, { arguments: { 'x-queue-type': 'quorum' } }),
    channel.bindQueue(dead, UNDELIVERED, ''),
  ]
  let following = DELIVER
  for (let level = 0; level < LEVELS; level++) {
    const exchange = `magne.v1.delay.${level}`
    all.push(channel.assertExchange(exchange, 'topic'))
    for (let digit = 1; digit < 16; digit++) {
      const args = {
        'x-queue-type': 'quorum',
        'x-message-ttl': digit * 16 ** level * 125,
        'x-dead-letter-exchange': following,
        'x-dead-letter-strategy': 'at-least-once',
        'x-overflow': 'reject-publish',
        'x-delivery-limit': 1_000_000,
      }
      all.push(channel.assertQueue(`${exchange}.${digit.toString(16)}`, { arguments: args }))
    }
    // Route to the queue of the first non-zero digit; the higher digits have already been waited
    // for.
    const above = '*.'.repeat(LEVELS - 1 - level)
    for (let lower = level; lower >= 0; lower--) {
      for (let digit = 1; digit < 16; digit++) {
        const hex = digit.toString(16)
        all.push(channel.bindQueue(`magne.v1.delay.${lower}.${hex}`, exchange, `${above}${'0.'.repeat(level - lower)}${hex}.#`))
      }
    }
    all.push(channel.bindExchange(DELIVER, exchange, `${above}${'0.'.repeat(level + 1)}#`))
    following = exchange
  }
  return all
}

module.exports = { declare, exit, priority, route }
