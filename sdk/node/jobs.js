'use strict'
const { Broker } = require('./broker')
const { chain } = require('./chain')
const { TimeoutError, encode, resultOf } = require('./job')
const { Context, internal } = require('./magne-worker')

/**
 * Sends jobs to the queues of a broker.
 *
 *     const jobs = new Jobs('amqp://guest:guest@127.0.0.1:5672/', { queue: 'images' })
 *     const id = await jobs.send('resize', 'a.png', 640)
 *     await jobs.options({ delay: 600, id: 'welcome-17', queue: 'mail' }).send('welcome', 'ada@example.com')
 *     await jobs.close() // a program that ends needs it
 *
 * It connects when it is first used, and again when the connection is lost.
 */
class Jobs {
  #broker
  #options
  #priorities

  /**
   * timeout: how many seconds send takes at most. priorities: the highest priority of the
   * queues, if they have been declared with x-max-priority. exchange: for users who may not
   * write to the default exchange.
   * @param {string} [url]
   * @param {{queue?: string, timeout?: number, priorities?: number, exchange?: string}} [options]
   */
  constructor(url = 'amqp://guest:guest@127.0.0.1:5672/', { queue, timeout = 5, priorities = 0, exchange = '' } = {}) {
    if (!/^amqps?:\/\/./.test(url)) throw new RangeError("the broker's URL: want amqp://user:password@host/vhost, or amqps://")
    if (!(timeout > 0)) throw new RangeError(`timeout ${timeout}: want more than 0 seconds`)
    this.#broker = new Broker(url, exchange, timeout)
    this.#priorities = priorities
    /** @type {import('./job').Options} */
    this.#options = { queue }
  }

  /**
   * The same, for jobs that are sent with these options.
   * @param {import('./job').Options} options
   * @returns {Jobs}
   */
  options(options) {
    const other = new Jobs(undefined, { priorities: this.#priorities })
    other.#broker = this.#broker
    other.#options = { ...this.#options, ...internal.known(options, 'wait') }
    return other
  }

  /**
   * Send a job. Resolves to its id, as soon as the broker has it.
   *
   * Unsent, or Unroutable: it was not sent. Unknown: it may have arrived. TypeError: an
   * argument is no JSON.
   * @param {string} task
   * @param {...unknown} args
   * @returns {Promise<string>}
   */
  async send(task, ...args) {
    return this.#send(encode(task, args, this.#options, this.#priorities))
  }

  /** @param {import('./job').Job} made */
  async #send(made) {
    await this.#broker.send(made)
    return made.id
  }

  /**
   * Send a job, wait until it has ended, and resolve to its result.
   *
   * JobFailed: it has none. TimeoutError: it has not ended in time, and may go on. What send
   * throws: see there. Do not call from a task of the same pool.
   * @param {string} task
   * @param {...unknown} args
   * @returns {Promise<any>}
   */
  async call(task, ...args) {
    return this.#call(encode(task, args, this.#options, this.#priorities))
  }

  /** @param {import('./job').Job} made */
  async #call(made) {
    const { delay, wait = 10 } = made.options
    if (delay || !wait) throw new RangeError('a call cannot have a delay or a wait of 0: use send')
    const answer = await this.#broker.send(made, wait)
    if (!answer) throw new TimeoutError(made.id, wait)
    return resultOf(made.id, answer)
  }

  /**
   * Jobs of which each is sent when the one before has succeeded.
   * @param {...import('./chain').Step} steps
   */
  chain(...steps) {
    return chain(steps, { options: this.#options, priorities: this.#priorities, send: (made) => this.#send(made), call: (made) => this.#call(made) })
  }

  /** Close the connection. The next job opens another one. */
  async close() {
    await this.#broker.close()
  }

  /**
   * One for tests: what is sent is in its list `sent`, and nowhere else. `results` has what
   * call resolves to, by task.
   * @param {{queue?: string, priorities?: number}} [options]
   */
  static fake(options) {
    /** @type {Sent[]} */
    const sent = []
    /** @type {Record<string, any>} */
    const results = {}
    const jobs = new Jobs(undefined, options)
    jobs.#broker = /** @type {any} */ ({
      close: async () => {},
      send: async (/** @type {import('./job').Job} */ made) => {
        const { args, then } = JSON.parse(made.body.toString())
        sent.push({ ...made.options, task: made.task, id: made.id, args, ...(then && { then }) })
        return Buffer.from(JSON.stringify({ state: 'done', result: results[then?.at(-1).task ?? made.task] }))
      },
    })
    /** @param {Function} task @param {...unknown} args */
    const run = async (task, ...args) => {
      /** @type {Sent[]} */
      const kept = []
      const result = await internal.storage.run(fakeTask(options?.queue, kept), () => task(...args))
      sent.push(...kept)
      return result
    }
    return Object.assign(jobs, { sent, results, run })
  }
}

/** One without a supervisor, whose jobs go into a list. @param {string | undefined} queue @param {Sent[]} kept */
function fakeTask(queue, kept) {
  const send = (/** @type {{t: string}} */ head, /** @type {Buffer} */ body) => {
    if (head.t !== 'send') return
    const job = JSON.parse(body.toString())
    job.expires &&= Math.round((Date.parse(job.expires) - Date.now()) / 1000)
    kept.push({ queue, ...job })
  }
  return new Context({}, undefined, /** @type {any} */ ({ caps: ['send'], send, log() {} }))
}

/**
 * A job that a test has sent, with the arguments as its worker would get them.
 * @typedef {import('./job').Options & {queue: string, task: string, id: string, args: any[]}} Sent
 */

module.exports = { Jobs }
