'use strict'
// The policies that a task declares: retries, a unique key and limits.
const { only, secondsOf } = require('./options')

/**
 * @typedef {{maxAttempts?: number, initial?: number | string, max?: number | string, factor?: number, jitter?: number,
 *   retryOn?: (string | Function)[], discardOn?: (string | Function)[], maxSnoozes?: number}} RetryPolicy
 * @typedef {{durable?: boolean, retry?: number | RetryPolicy, unique?: string, rateLimit?: string, burst?: number,
 *   maxRunning?: number, per?: string}} Policy
 */

const POLICY = ['retry', 'unique', 'rateLimit', 'burst', 'maxRunning', 'per', 'durable']

/**
 * Validates a task's policy, and converts it to the form that magne-actors reads. Returns undefined if it is empty.
 * @param {Policy} options
 */
function policyJSON({ durable = false, retry, unique, rateLimit, burst, maxRunning, per }) {
  if (typeof durable !== 'boolean') throw new TypeError('durable is true or false')
  if (durable && unique !== undefined) {
    throw new RangeError('a durable task cannot be unique: give its jobs an id instead')
  }
  checkCount('burst', burst)
  checkCount('maxRunning', maxRunning)
  checkKey('unique', unique)
  checkKey('per', per)
  if (rateLimit !== undefined && !(typeof rateLimit === 'string' && /\/| per /.test(rateLimit))) {
    throw new RangeError("rateLimit: write a count and a period, as in '10/s', '100/15m' or '1000/d'")
  }
  const policy = {
    durable: durable || undefined,
    retry: retry === undefined ? undefined : retryJSON(retry),
    unique,
    rate_limit: rateLimit,
    burst,
    max_running: maxRunning,
    per,
  }
  return Object.values(policy).some((value) => value !== undefined) ? policy : undefined
}

/** @param {number | RetryPolicy} retry */
function retryJSON(retry) {
  if (typeof retry !== 'object') {
    checkCount('retry', retry, 'the number of attempts, which is 1 for no retry, or a policy')
    return { max_attempts: retry }
  }
  const { maxAttempts, initial, max, factor, jitter, retryOn, discardOn, maxSnoozes } = only(retry, [
    'maxAttempts',
    'initial',
    'max',
    'factor',
    'jitter',
    'retryOn',
    'discardOn',
    'maxSnoozes',
  ])
  checkCount('maxAttempts', maxAttempts)
  checkCount('maxSnoozes', maxSnoozes)
  if (retryOn?.length === 0) throw new RangeError('retryOn is empty: write maxAttempts: 1 to retry nothing')
  return {
    max_attempts: maxAttempts,
    initial: backoffTime('initial', initial),
    max: backoffTime('max', max),
    factor,
    jitter,
    retry_on: errorNames('retryOn', retryOn),
    discard_on: errorNames('discardOn', discardOn),
    max_snoozes: maxSnoozes,
  }
}

/** @param {string} name @param {number | string | undefined} time */
function backoffTime(name, time) {
  const seconds = secondsOf(name, time)
  if (seconds !== undefined && seconds < 0.001) throw new RangeError(`${name} ${seconds}: want at least 0.001 seconds`)
  return seconds
}

/** @param {string} name @param {unknown} value */
function checkCount(name, value, want = 'a whole number of at least 1') {
  if (value !== undefined && !(Number.isSafeInteger(value) && Number(value) >= 1)) {
    throw new RangeError(`${name} ${value}: want ${want}`)
  }
}

/** @param {string} name @param {unknown} key */
function checkKey(name, key) {
  if (key !== undefined && !(typeof key === 'string' && /^(task|(header|kwarg):\S+|arg:\d{1,4})$/.test(key))) {
    throw new RangeError(`${name} ${JSON.stringify(key)}: want 'kwarg:FIELD', 'arg:N', 'header:NAME' or 'task'`)
  }
}

/** @param {string} name @param {(string | Function)[] | undefined} errors */
function errorNames(name, errors) {
  if (errors === undefined) return undefined
  if (!Array.isArray(errors) || !errors.every((e) => typeof e === 'string' || (typeof e === 'function' && e.name))) {
    throw new TypeError(`${name}: want an array of error classes`)
  }
  return errors.map((e) => (typeof e === 'string' ? e : e.name))
}

/** Returns the names by which a retry policy can refer to an error's classes. @param {any} e */
function basesOf(e) {
  const names = []
  for (let cls = e?.constructor; typeof cls === 'function' && names.length < 32; cls = Object.getPrototypeOf(cls)) {
    names.push(cls.name)
  }
  return names.join(' ').trim().slice(0, 4096)
}

module.exports = { POLICY, basesOf, policyJSON, retryJSON }
