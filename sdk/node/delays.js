'use strict'
// Publishes delayed jobs on one connection, and first creates what they need on the broker. Concurrent
// jobs share that work.
const delayQueues = require('./delay-queues')
const { Refused } = require('./link')

/** There is no such queue. */
class NoQueue extends Refused {}

class Delays {
  /** @type {Map<string, Promise<void>>} */ #bindings = new Map() // by queue; failed ones are removed
  /** @type {Map<number, Promise<void>>} */ #checks = new Map() // by number of levels; failed ones are removed
  // The latest declaration for each number of levels. Failed ones are removed.
  /** @type {Map<number, Promise<void>>} */ #declarations = new Map()
  #link

  /** @param {import('./link').Link} link */
  constructor(link) {
    this.#link = link
  }

  /**
   * Publishes a message that reaches the queue at the time due.
   * @param {string} queue @param {number} due milliseconds since the epoch @param {Buffer} body
   * @param {import('./link').Properties} properties @param {number} deadline
   */
  async publish(queue, due, body, properties, deadline) {
    const link = this.#link
    const levels = levelsFor(due)
    await once(this.#checks, levels, () => this.#findOrDeclare(levels, deadline))
    await once(this.#bindings, queue, () => this.#bind(queue, levels, deadline))
    const priority = delayQueues.priority(properties.priority, link.server)
    for (const repaired of [false, true]) {
      const before = this.#declarations.get(levels)
      const [exchange, key] = delayQueues.route(Math.max(1, due - Date.now()) / 1000, queue)
      if (await link.publish(exchange, key, body, { ...properties, priority }, link.extended(deadline))) return
      if (repaired) {
        throw new Refused(`the exchange ${exchange} routes to no queue: \`magne-actors topology apply\` repairs it`)
      }
      if (this.#declarations.get(levels) === before) this.#declarations.delete(levels)
      await this.#declare(levels, deadline)
    }
  }

  /**
   * Declares the delay queues that a job needs, unless that has already begun on this connection.
   * @param {number} due @param {number} deadline
   */
  declareOnce(due, deadline) {
    return this.#declare(levelsFor(due), deadline)
  }

  /** @param {number} levels @param {number} deadline */
  #declare(levels, deadline) {
    const link = this.#link
    return once(this.#declarations, levels, async () => {
      const spare = delayQueues.spareQueues(link.server)
      const options = { exclusive: true, durable: false, arguments: { 'x-queue-type': 'classic' } }
      // Errors of the spare queues do not matter: the declaration reports its own, and they end with the connection.
      await link.ask(deadline, (channel) => spare.map((name) => channel.assertQueue(name, options))).catch(() => {})
      try {
        await link
          .ask(deadline, (channel) => [channel.assertQueue(...delayQueues.undeliveredQueue(link.server))])
          .catch((e) => {
            if (!e.message.includes("inequivalent arg 'x-delivery-limit'")) throw e // otherwise it is used as it is
          })
        await link.ask(deadline, (channel) => delayQueues.declare(channel, levels))
      } finally {
        await link.ask(deadline, (channel) => spare.map((name) => channel.deleteQueue(name))).catch(() => {})
      }
    })
  }

  /**
   * Declares the levels if the highest one is missing. Without permission to find out, assumes that it is not.
   * @param {number} levels @param {number} deadline
   */
  async #findOrDeclare(levels, deadline) {
    await this.#link
      .ask(deadline, (channel) => [channel.bindExchange(...delayQueues.dueBinding(levels - 1))])
      .catch(unlessForbidden)
      .catch((e) => {
        if (e.code !== 404) throw e
        return this.#declare(levels, deadline)
      })
  }

  /**
   * Binds the queue so that delayed jobs reach it. Without permission to bind, relies on a worker
   * having done so.
   * @param {string} queue @param {number} levels @param {number} deadline
   */
  async #bind(queue, levels, deadline) {
    const bind = () =>
      this.#link.ask(deadline, (channel) => [channel.bindQueue(...delayQueues.exit(queue))]).catch(unlessForbidden)
    await this.#link
      .ask(deadline, (channel) => [channel.checkQueue(queue)])
      .catch(unlessForbidden)
      .catch((e) => {
        throw e.code === 404 ? new NoQueue(queue) : e
      })
    await bind().catch(async (e) => {
      if (e.code !== 404) throw e
      await this.#declare(levels, deadline)
      await bind()
    })
  }
}

/** @param {number} due milliseconds since the epoch */
function levelsFor(due) {
  return delayQueues.levels((due - Date.now()) / 1000)
}

/**
 * Returns the promise that the map has for the key, or else starts the work. Failed work is removed.
 * @template K
 * @param {Map<K, Promise<void>>} started @param {K} key @param {() => Promise<void>} work
 */
function once(started, key, work) {
  let result = started.get(key)
  if (!result) {
    started.set(key, (result = work()))
    result.catch(() => started.delete(key))
  }
  return result
}

/** @param {any} e */
function unlessForbidden(e) {
  if (e.code !== 403) throw e
}

module.exports = { Delays, NoQueue }
