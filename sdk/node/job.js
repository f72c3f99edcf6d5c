'use strict'
// Job encoding, and the errors for sending and calling jobs.
const { randomUUID } = require('node:crypto')
const { internal } = require('./magne-worker')

const LARGEST = 16 << 20 // bytes

/** Base class of errors for a job that the broker has not confirmed. id is the job's id. */
class SendError extends Error {
  /** @param {string} message @param {string} id */
  constructor(message, id) {
    super(message)
    this.name = new.target.name
    this.id = id
  }
}

/** The job was not sent. */
class Unsent extends SendError {}

/** The job was not sent: there is no such queue. */
class Unroutable extends Unsent {}

/**
 * The job may have arrived. You can send it again with the same id, task and arguments. The
 * two run once only if the same instance still holds the first: a job that has ended runs again.
 */
class Unknown extends SendError {}

/**
 * Thrown by call if the job ended without a result. state is failed or cancelled (dead-lettered;
 * see reason), expired, or done (but the result could not be sent). kind is the error's kind.
 */
class JobFailed extends Error {
  /** @param {string} id @param {string} state @param {{kind?: string, message?: string, reason?: string}} error */
  constructor(id, state, { kind = '', message = '', reason = '' } = {}) {
    super(`job ${id}: ${[state, kind, message].filter(Boolean).join(': ')}`)
    this.name = 'JobFailed'
    Object.assign(this, { id, state, kind, reason })
  }
}

/** Thrown by call if the job has not ended in time. It may still run. */
class TimeoutError extends Error {
  /** @param {string} id @param {number} wait */
  constructor(id, wait) {
    super(`job ${id} has not ended within ${wait} s: it is still queued or running`)
    this.name = 'TimeoutError'
    this.id = id
  }
}

/**
 * Returns the task's result from a reply, or throws JobFailed.
 * @param {string} id @param {Buffer} answer
 */
function resultOf(id, answer) {
  const { id: step, state, result, error } = JSON.parse(answer.toString())
  if (error || state !== 'done') throw new JobFailed(step || id, state, error)
  return result
}

/**
 * @typedef {object} Options
 * @property {string} [queue]
 * @property {number} [delay] seconds until it runs
 * @property {string} [id] the id of the job; it does not make the job unique, see Unknown
 * @property {number} [priority]
 * @property {number} [expires] do not begin it later than in so many seconds
 * @property {number} [wait] how many seconds call waits for the result
 */

/**
 * @typedef {{task: string, id: string, body: Buffer, chain: boolean, options: Options & {queue: string}}} Job
 */

/**
 * Validates and encodes a job. Throws if no worker could run it as intended.
 * @param {string} task
 * @param {unknown[]} args
 * @param {Options} options
 * @param {number} priorities
 * @param {object[]} [then] the later steps of a chain
 * @returns {Job}
 */
function encode(task, args, options, priorities, then = []) {
  internal.checkName(task)
  const { queue = '', id = randomUUID() } = options
  check(options, priorities)
  const steps = then.length ? `,"then":${JSON.stringify(then)}` : ''
  const body = Buffer.from(`{"task":"${task}","id":${JSON.stringify(id)},"args":[${args.map(internal.argument).join(',')}]${steps}}`)
  if (body.length > LARGEST) {
    throw new RangeError(`a job of ${body.length} bytes, where workers take ${LARGEST} at most: store the data elsewhere and send a reference`)
  }
  return { task, id, body, chain: then.length > 0, options: { ...options, queue } }
}

/** @param {Options} options @param {number} priorities */
function check(options, priorities) {
  const { queue = '', delay, priority = 0 } = options
  if (queue === '') throw new RangeError('no queue: name one, with new Jobs(url, { queue }) or options({ queue })')
  if (!Number.isInteger(priority) || priority < 0 || priority > priorities) {
    const has = priorities ? `0 to ${priorities}` : 'none'
    throw new RangeError(`priority ${priority}: the queue has ${has}; new Jobs(url, { priorities }) says how many it was declared with (x-max-priority)`)
  }
  internal.checkOptions(options)
  if (delay && (Buffer.byteLength(queue) > 241 || queue.split('.').some((word) => ['', '*', '#'].includes(word)))) {
    throw new RangeError(`queue ${queue}: jobs for a queue of that name cannot be delayed`)
  }
}

module.exports = { JobFailed, SendError, TimeoutError, Unknown, Unroutable, Unsent, check, encode, resultOf }
