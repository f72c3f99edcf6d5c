'use strict'
// Wraps an amqplib connection and gives every wait a deadline. amqplib itself waits forever if the
// broker blocks publishers or hangs.
const { randomUUID } = require('node:crypto')
const path = require('node:path')
const { setTimeout: sleep } = require('node:timers/promises')

/** The connection failed or was lost, or the broker did not respond in time. */
class Lost extends Error {
  /** published: whether the message had already been published. @param {string} message @param {boolean} [published] before that */
  constructor(message, published = false) {
    super(message)
    this.published = published
  }
}

/** The broker rejected the request, and retrying would not help. */
class Refused extends Error {
  /** @param {string} message @param {number} [code] */
  constructor(message, code = 0) {
    super(message)
    this.code = code
  }
}

/** @typedef {import('amqplib').Options.Publish & {messageId: string, mandatory: true}} Properties */

const REPLIES = 'amq.rabbitmq.reply-to'

class Link {
  lost = false // a lost connection is never used again
  blocked = '' // why the broker blocks publishers; empty if it does not
  /** @type {Map<string, (answer: ?Buffer) => void>} */ #calls = new Map() // by correlation id
  /** @type {?Promise<unknown>} */ #listening = null
  /** @type {string[]} */ #returned = [] // ids of messages that have reached no queue
  /** @type {any} */ #fault // the error that closed the channel
  #connection
  /** @type {import('amqplib').ConfirmChannel} */ #channel

  /** @param {import('amqplib').ChannelModel} connection @param {import('amqplib').ConfirmChannel} channel */
  constructor(connection, channel) {
    this.#connection = connection
    this.#channel = channel
    connection.on('blocked', (reason) => { this.blocked = `the broker blocks publishers (${reason})` })
    connection.on('unblocked', () => { this.blocked = '' })
    channel.on('return', ({ properties }) => this.#returned.push(properties.messageId))
    channel.on('error', (e) => { this.#fault = e })
    channel.on('close', () => {
      this.#calls.forEach((answered) => answered(null))
      this.close()
    })
  }

  /** @param {string} url @param {number} deadline */
  static async open(url, deadline) {
    const { connect } = amqplib()
    const name = `${path.basename(process.argv[1] ?? 'node')}[${process.pid}]`
    const timeout = Math.max(1, deadline - performance.now())
    try {
      const connection = await connect(url, { timeout, clientProperties: { connection_name: name } })
      connection.on('error', () => {}) // the channel is closed, too
      return new Link(connection, await within(deadline, connection.createConfirmChannel()))
    } catch (/** @type {any} */ e) {
      const text = e.message || e.code
      if (/got <ConnectionClose/.test(text)) throw new Refused("the user may not use the URL's virtual host, or there is none")
      throw /ACCESS.REFUSED|certificate/.test(text) ? new Refused(text) : new Lost(text)
    }
  }

  /** The broker's product name and version. @returns {{product?: string, version?: string}} */
  get server() {
    return this.#connection.connection.serverProperties
  }

  /** Closes the connection. Unconfirmed messages may be lost. */
  async close() {
    if (this.lost) return
    this.lost = true
    await this.#connection.close().catch(() => {})
  }

  /** Wait while the broker blocks publishers: it would not read what is published. @param {number} deadline */
  async free(deadline) {
    while (this.blocked) {
      if (performance.now() >= deadline) throw new Lost(this.blocked)
      await sleep(50)
    }
  }

  /**
   * Runs a broker operation on a temporary channel, because a rejection closes the channel.
   * @param {number} deadline
   * @param {(channel: import('amqplib').Channel) => Promise<unknown>} what
   */
  async ask(deadline, what) {
    try {
      const channel = await within(deadline, this.#connection.createChannel())
      channel.on('error', () => {}) // what() fails as well
      await within(deadline, what(channel))
      await within(deadline, channel.close())
    } catch (/** @type {any} */ e) {
      if (e.code) throw new Refused(e.message, e.code)
      this.close()
      throw new Lost(e.message)
    }
  }

  /**
   * Publish and wait for the confirm. False: it has reached no queue.
   * @param {string} exchange @param {string} key @param {Buffer} body @param {Properties} properties
   * @param {number} deadline
   */
  async publish(exchange, key, body, properties, deadline) {
    try {
      await within(deadline, new Promise((resolve, reject) => {
        this.#channel.publish(exchange, key, body, properties, (e) => e ? reject(e) : resolve(e))
      }))
    } catch (/** @type {any} */ e) {
      if (e.message === 'message nacked') throw new Refused('the broker rejected it (nack), for example because the queue is full')
      // One bad message closes the channel for all messages on it. Check whether the error is about
      // this one.
      const fault = this.#fault?.message ?? ''
      if (fault.includes(`'${exchange || 'amq.default'}'`) || fault.includes(` ${body.length} `)) throw new Refused(fault, this.#fault.code)
      if (!this.blocked) this.close()
      throw new Lost(this.blocked || fault || e.message, true)
    }
    const i = this.#returned.indexOf(properties.messageId)
    if (i >= 0) this.#returned.splice(i, 1)
    return i < 0
  }

  /**
   * Publishes a request and waits for the reply. Resolves to null if the connection is lost first,
   * undefined if the reply does not come in time, and false if the request reached no queue.
   * @param {string} exchange @param {string} key @param {Buffer} body @param {Properties} properties
   * @param {number} deadline @param {number} wait seconds
   */
  async call(exchange, key, body, properties, deadline, wait) {
    this.#listening ??= this.#channel.consume(REPLIES, (m) => m && this.#calls.get(m.properties.correlationId)?.(m.content), { noAck: true })
    await within(deadline, this.#listening).catch((e) => {
      this.close()
      throw e instanceof Lost ? e : new Lost(e.message)
    })
    const correlationId = randomUUID()
    /** @type {Promise<?Buffer>} */
    const answer = new Promise((resolve) => this.#calls.set(correlationId, resolve))
    try {
      if (!await this.publish(exchange, key, body, { ...properties, replyTo: REPLIES, correlationId }, deadline)) return false
      return await within(performance.now() + 1000 * wait, answer).catch(() => undefined)
    } finally {
      this.#calls.delete(correlationId)
    }
  }
}

/** @template T @param {number} deadline @param {Promise<T>} promise @returns {Promise<T>} */
function within(deadline, promise) {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Lost('the broker does not answer')), Math.max(0, Math.ceil(deadline - performance.now())))
    promise.then((value) => { clearTimeout(timer); resolve(value) }, (e) => { clearTimeout(timer); reject(e) })
  })
}

/** Loads amqplib on demand, because only sending needs it. @returns {import('amqplib')} */
function amqplib() {
  try {
    return require('amqplib')
  } catch (/** @type {any} */ e) {
    if (e.code === 'MODULE_NOT_FOUND') e.message = `sending jobs requires amqplib (npm install amqplib): ${e.message}`
    throw e
  }
}

module.exports = { Link, Lost, Refused, within }
