'use strict'
// Publishes jobs to the broker, and reconnects when the connection is lost.
const { setTimeout: sleep } = require('node:timers/promises')
const { Unknown, Unroutable, Unsent } = require('./job')
const ladder = require('./ladder')
const { Link, Lost, Refused, within } = require('./link')

/** There is no such queue. */
class NoQueue extends Refused {}

class Broker {
  /** @type {?Link} */ #link = null
  /** @type {?Promise<Link>} */ #opening = null
  /** @type {Set<string>} */ #exits = new Set() // queues that are known to be bound to the delay queues
  #url
  #exchange
  #timeout
  #where

  /** @param {string} url @param {string} exchange @param {number} timeout seconds */
  constructor(url, exchange, timeout) {
    this.#url = url
    this.#exchange = exchange
    this.#timeout = timeout
    this.#where = new URL(url).host
  }

  async close() {
    const link = await this.#opening?.catch(() => null) ?? this.#link
    this.#link = null
    await link?.close()
  }

  /**
   * Resolves when the broker has confirmed the job, or rejects with a SendError. With wait,
   * resolves to the reply, or to undefined if the reply takes longer.
   * @param {import('./job').Job} job @param {number} [wait] seconds
   */
  async send(job, wait = 0) {
    const deadline = performance.now() + this.#timeout * 1000
    const properties = propertiesOf(job) // once, so that every attempt sends the same message
    let maybeSent = false
    for (let pause = 50; ; pause = Math.min(2 * pause, 500)) {
      try {
        return await this.#attempt(job, properties, deadline, wait)
      } catch (e) {
        if (!(e instanceof Lost || e instanceof Refused)) throw e
        maybeSent ||= e instanceof Lost && e.published
        if (e instanceof Refused || performance.now() + 2 * pause >= deadline) throw this.#error(job, e, maybeSent)
      }
      this.#exits.clear() // the next connection may reach a different broker
      await sleep(pause)
    }
  }

  /** @param {import('./job').Job} job @param {Error} e @param {boolean} maybeSent */
  #error({ id, options }, e, maybeSent) {
    if (maybeSent) {
      return new Unknown(`job ${id} may have arrived: no confirm within ${this.#timeout} s from ${this.#where}: ${e.message}. If you send it again, use this id; it may run twice`, id)
    }
    if (e instanceof NoQueue) return new Unroutable(`no queue "${options.queue}" at ${this.#where}: job ${id} was not sent`, id)
    return new Unsent(`job ${id} was not sent to ${this.#where}: ${e.message}`, id)
  }

  /** Returns the connection, opening one if needed. Concurrent callers share it. @param {number} deadline */
  async #connected(deadline) {
    if (!this.#link || this.#link.lost) {
      const opening = this.#opening ??= Link.open(this.#url, deadline).finally(() => { this.#opening = null })
      this.#link = await within(deadline, opening)
    }
    const link = this.#link
    if (link.blocked) await link.free(deadline)
    return link
  }

  /** @param {import('./job').Job} job @param {import('./link').Properties} properties @param {number} deadline @param {number} wait */
  async #attempt(job, properties, deadline, wait) {
    const { queue, delay } = job.options
    /** @param {string} exchange @param {string} key */
    const publish = async (exchange, key) => {
      const link = await this.#connected(deadline)
      const priority = delay ? ladder.priority(properties.priority, link.server) : properties.priority
      return link.publish(exchange, key, job.body, { ...properties, priority }, deadline)
    }
    if (wait) {
      const answer = await (await this.#connected(deadline)).call(this.#exchange, queue, job.body, properties, deadline, wait)
      if (answer === false) throw new NoQueue(queue)
      if (answer === null) throw new Unknown(`job ${job.id} was sent, but the connection was lost before the answer came`, job.id)
      return answer
    }
    if (!delay) {
      if (!await publish(this.#exchange, queue)) throw new NoQueue(queue)
      return
    }
    const [exchange, key] = ladder.route(delay, queue)
    for (const built of [false, true]) {
      try {
        await this.#bindForDelays(queue, deadline)
        if (await publish(exchange, key)) return
      } catch (e) {
        if (!(e instanceof Refused) || e instanceof NoQueue || e.code !== 404 || built) throw e
      }
      await (await this.#connected(deadline)).ask(deadline, ladder.declare)
    }
    throw new Refused(`the exchange ${exchange} routes to no queue: \`magne-actors topology apply\` repairs it`)
  }

  /**
   * Binds the queue so that delayed jobs reach it. Without permission to bind, relies on a worker
   * having done so.
   * @param {string} queue @param {number} deadline
   */
  async #bindForDelays(queue, deadline) {
    if (this.#exits.has(queue)) return
    const link = await this.#connected(deadline)
    await link.ask(deadline, (channel) => channel.checkQueue(queue)).catch((e) => {
      if (e.code === 404) throw new NoQueue(queue)
      if (e.code !== 403) throw e
    })
    await link.ask(deadline, (channel) => channel.bindQueue(...ladder.exit(queue))).catch((e) => {
      if (e.code !== 403) throw e
    })
    this.#exits.add(queue)
  }
}

/** @param {import('./job').Job} job @returns {import('./link').Properties} */
function propertiesOf({ id, task, chain, options: { queue, delay, expires, priority } }) {
  const now = Date.now()
  const after = (/** @type {number} */ seconds) => new Date(now + seconds * 1000).toISOString()
  /** @type {Record<string, string>} */
  const headers = chain ? { 'x-magne-needs': 'then' } : {}
  if (expires !== undefined) headers['x-magne-expires'] = after(expires)
  if (delay) Object.assign(headers, { 'x-magne-eta': after(delay), 'x-magne-queue': queue })
  const contentType = chain ? 'application/vnd.magne.job' : 'application/json'
  return { contentType, mandatory: true, persistent: true, messageId: id, type: task, appId: 'magne-actors', timestamp: Math.floor(now / 1000), priority, headers }
}

module.exports = { Broker }
