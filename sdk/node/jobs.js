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
   * timeout: the time limit of send, in seconds. priorities: the queues' highest priority, if they
   * were declared with x-max-priority. exchange: the exchange to publish to, for users who may not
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
   * Returns a Jobs that shares the connection and sends with these options.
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
   * Sends a job. Resolves to its id once the broker has confirmed it. Throws Unsent or Unroutable
   * if it was not sent, Unknown if it may have arrived, and TypeError if an argument cannot be
   * encoded as JSON.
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
   * Sends a job, waits for it to end and resolves to its result. Throws JobFailed if there is no
   * result, TimeoutError if the job has not ended in time (it may still run), and the errors of
   * send. Do not call it from a task of the same pool.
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
   * Creates a chain, in which each job is sent when the previous one has succeeded.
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
   * Returns a fake for tests, which records jobs in `sent` instead of publishing them. `results`
   * maps task names to what call resolves to.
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

/** Returns a task context without a supervisor, which records child jobs in kept. @param {string | undefined} queue @param {Sent[]} kept */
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
 * A job recorded by the fake, with the arguments as a worker would receive them.
 * @typedef {import('./job').Options & {queue: string, task: string, id: string, args: any[]}} Sent
 */

module.exports = { Jobs }
