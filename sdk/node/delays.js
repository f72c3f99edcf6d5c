'use strict'
// Publishes delayed jobs on one connection, and first creates what they need on the broker. Concurrent
// jobs share that work.
const delayQueues = require('./delay-queues')
const { Refused } = require('./link')

/** There is no such queue. */
class NoQueue extends Refused {}

class Delays {
  /** @type {Map<string, Promise<void>>} */ #bindings = new Map() // by queue; failed ones are removed
  /** @type {Promise<void> | undefined} */ #declaration // the latest declaration of the delay queues, unless it failed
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
    await this.#bound(queue, deadline)
    const priority = delayQueues.priority(properties.priority, link.server)
    for (const repaired of [false, true]) {
      const before = this.#declaration
      const [exchange, key] = delayQueues.route(Math.max(1, due - Date.now()) / 1000, queue)
      if (await link.publish(exchange, key, body, { ...properties, priority }, link.extended(deadline))) return
      if (repaired) throw new Refused(`the exchange ${exchange} routes to no queue: \`magne-actors topology apply\` repairs it`)
      await (this.#declaration === before ? this.#declare(deadline) : this.declareOnce(deadline))
    }
  }

  /** Declares the delay queues, unless that has already begun on this connection. @param {number} deadline */
  declareOnce(deadline) {
    return this.#declaration ?? this.#declare(deadline)
  }

  /** @param {number} deadline */
  #declare(deadline) {
    return this.#declaration = this.#link.ask(deadline, delayQueues.declare).catch((e) => {
      this.#declaration = undefined
      throw e
    })
  }

  /** @param {string} queue @param {number} deadline */
  #bound(queue, deadline) {
    let binding = this.#bindings.get(queue)
    if (!binding) {
      this.#bindings.set(queue, binding = this.#bind(queue, deadline))
      binding.catch(() => this.#bindings.delete(queue))
    }
    return binding
  }

  /**
   * Binds the queue so that delayed jobs reach it. Without permission to bind, relies on a worker
   * having done so.
   * @param {string} queue @param {number} deadline
   */
  async #bind(queue, deadline) {
    const bind = () => this.#link.ask(deadline, (channel) => [channel.bindQueue(...delayQueues.exit(queue))]).catch(unlessForbidden)
    await this.#link.ask(deadline, (channel) => [channel.checkQueue(queue)]).catch(unlessForbidden).catch((e) => {
      throw e.code === 404 ? new NoQueue(queue) : e
    })
    await bind().catch(async (e) => {
      if (e.code !== 404) throw e
      await this.declareOnce(deadline)
      await bind()
    })
  }
}

/** @param {any} e */
function unlessForbidden(e) {
  if (e.code !== 403) throw e
}

module.exports = { Delays, NoQueue }
