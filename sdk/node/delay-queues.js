'use strict'
// The delay queues, in which delayed jobs wait (docs/delays.md). Names and arguments must match the
// Go package internal/delayqueue, because a queue's arguments cannot be changed.
const { randomUUID } = require('node:crypto')

const LEVELS = 7
const DELIVER = 'magne.v1.deliver'
const DEAD = `magne.v1.dead.${DELIVER}`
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
 * Returns how many levels of delay queues a delay in seconds needs.
 * @param {number} delay
 */
function levels(delay) {
  return Math.max(1, Math.ceil(delay * 8)).toString(16).length
}

/**
 * Returns the binding that routes due jobs out of a level. Repeating it shows whether the level exists.
 * @param {number} level
 * @returns {[string, string, string]}
 */
function dueBinding(level) {
  return [DELIVER, `magne.v1.delay.${level}`, `${'*.'.repeat(LEVELS - 1 - level)}${'0.'.repeat(level + 1)}#`]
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
 * Returns names for queues to hold while the delay queues are declared. Otherwise one long delay could
 * use up RabbitMQ's limit on queues, and no instance could create its own.
 * @param {{product?: string}} server
 */
function spareQueues({ product }) {
  return Array.from({ length: product === 'RabbitMQ' ? 8 : 0 }, () => `magne.v1.room.${randomUUID()}`)
}

/**
 * Returns the declaration of the queue for jobs whose own queue is gone. It must exist before `declare`.
 * Without the limit, RabbitMQ 4 would delete a job that has been read 21 times.
 * @param {{product?: string}} server
 * @returns {[string, import('amqplib').Options.AssertQueue]}
 */
function undeliveredQueue({ product }) {
  const limit = product === 'RabbitMQ' ? { 'x-delivery-limit': 1_000_000 } : {}
  return [DEAD, { arguments: { 'x-queue-type': 'quorum', ...limit } }]
}

/**
 * Declares the lowest count levels. Returns one promise for each request. A level's exchange follows its
 * queues and all lower levels, so that it accepts no job whose path is incomplete.
 * @param {import('amqplib').Channel} channel
 * @param {number} count
 */
function declare(channel, count) {
  /** @type {Promise<unknown>[]} */
  const all = [
    channel.assertExchange(UNDELIVERED, 'fanout'),
    channel.bindQueue(DEAD, UNDELIVERED, ''),
    channel.assertExchange(DELIVER, 'topic', { arguments: { 'alternate-exchange': UNDELIVERED } }),
  ]
  let following = DELIVER
  for (let level = 0; level < count; level++) {
    const exchange = `magne.v1.delay.${level}`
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
    all.push(channel.assertExchange(exchange, 'topic'))
    // Route to the queue of the first non-zero digit; the higher digits have already been waited
    // for.
    const above = '*.'.repeat(LEVELS - 1 - level)
    for (let lower = level; lower >= 0; lower--) {
      for (let digit = 1; digit < 16; digit++) {
        const hex = digit.toString(16)
        all.push(
          channel.bindQueue(
            `magne.v1.delay.${lower}.${hex}`,
            exchange,
            `${above}${'0.'.repeat(level - lower)}${hex}.#`,
          ),
        )
      }
    }
    all.push(channel.bindExchange(...dueBinding(level)))
    following = exchange
  }
  return all
}

module.exports = { declare, dueBinding, exit, levels, priority, route, spareQueues, undeliveredQueue }
