'use strict'
// Validates the options and durations that a program passes in.
const util = require('node:util')
const { HEADERS, LONGEST, OPTIONS } = require('./constants')
const { missing } = require('./encoding')
const { optionAdvice, warnOfMilliseconds } = require('./mistakes')

/**
 * Times are in seconds. delay: how long the job waits. at: when it runs. expires: drop it if it has
 * not started by then.
 * @typedef {{queue?: string, delay?: number, at?: Date, id?: string, priority?: number, expires?: number,
 *   headers?: Record<string, string>, wait?: number}} Options
 */

/**
 * Returns options, or throws if it has a key that is not in names.
 * @template {object} O
 * @param {O} options
 * @param {string[]} names
 */
function only(options, names) {
  if (options === null || typeof options !== 'object') {
    throw new TypeError(`options must be an object with any of ${names.join(', ')}`)
  }
  const unknown = Object.keys(options).find((name) => !names.includes(name))
  if (unknown) throw new TypeError(`no option ${unknown}: ${optionAdvice(unknown, names)}`)
  return options
}

/**
 * Like only, for the options of a job.
 * @template {object} O
 * @param {O} options
 * @param {string[]} more names that it may have
 */
function known(options, ...more) {
  return only(options, [...OPTIONS, ...more])
}

/**
 * Applies options to base. An undefined option changes nothing, headers are added to those of base,
 * and delay and at replace each other.
 * @param {Options} base @param {Options} options @returns {Options}
 */
function merge(base, options) {
  const merged = { ...base }
  if (options.at !== undefined) delete merged.delay
  if (options.delay !== undefined) delete merged.at
  for (const [name, value] of Object.entries(options)) {
    if (value !== undefined) Object.assign(merged, { [name]: value })
  }
  if (isPlain(options.headers)) merged.headers = { ...base.headers, ...options.headers }
  return merged
}

/** Reports whether value is a plain object, also one of another realm. @param {any} value */
function isPlain(value) {
  return Object.prototype.toString.call(value) === '[object Object]'
}

/** Returns the seconds until a job is due. A time in the past means now. @param {Options} options */
function delayOf({ at, delay = 0 }) {
  return at ? Math.max(0, (at.getTime() - Date.now()) / 1000) : delay
}

/** @param {Options} options */
function checkOptions(options) {
  const { queue = '', id = '', at, expires, wait, priority = 0, headers } = options
  checkText('queue', queue)
  checkText('id', id)
  checkTime('delay', options.delay)
  checkTime('expires', expires)
  checkTime('wait', wait)
  if (at !== undefined) {
    if (!util.types.isDate(at) || !(delayOf(options) <= LONGEST)) {
      throw new RangeError(`at ${at}: want a Date at most 366 days from now`)
    }
    if (options.delay !== undefined) throw new RangeError('at and delay cannot be combined')
  }
  if (headers !== undefined) checkHeaders(headers)
  if (!Number.isInteger(priority) || priority < 0 || priority > 255) {
    throw new RangeError(`priority ${priority}: want 0 to 255`)
  }
  const delay = delayOf(options)
  if (expires !== undefined && expires <= delay) {
    throw new RangeError(`expires after ${expires} s, but is not due before ${delay} s`)
  }
}

/** @param {Record<string, string>} headers */
function checkHeaders(headers) {
  if (!isPlain(headers) || Object.keys(headers).length > HEADERS) {
    throw new RangeError(`headers: want an object with at most ${HEADERS} strings`)
  }
  for (const [name, value] of Object.entries(headers)) {
    if (typeof value !== 'string' || missing(value, value, false)) throw new RangeError(`header ${name}: want a string`)
  }
}

/** @param {string} name @param {unknown} text */
function checkText(name, text) {
  if (typeof text !== 'string' || Buffer.byteLength(text) > 255 || text.includes('\0')) {
    throw new RangeError(
      `${name} ${util.inspect(text, { maxStringLength: 40 })}: want a text of at most 255 bytes, without NUL`,
    )
  }
}

/**
 * @param {string} name
 * @param {unknown} time
 * @param {boolean} mayBeMilliseconds false if the program has written a unit
 */
function checkTime(name, time, mayBeMilliseconds = true) {
  if (time === undefined) return
  if (!(typeof time === 'number' && time >= 0 && time <= LONGEST)) {
    const unit =
      mayBeMilliseconds && typeof time === 'number' && time > LONGEST ? '; times are in seconds, not milliseconds' : ''
    throw new RangeError(`${name} ${time}: want 0 to ${LONGEST} seconds, which are 366 days${unit}`)
  }
  if (mayBeMilliseconds) warnOfMilliseconds(name, time)
}

/** Validates a child job's options and converts them to the form that magne-actors reads. @param {Options} options */
function written(options) {
  checkOptions(options)
  const { queue, id, priority, expires, headers } = options
  return {
    queue,
    id,
    delay: delayOf(options) || undefined,
    priority,
    headers,
    expires: expires && new Date(Date.now() + expires * 1000).toISOString(),
  }
}

/** @param {string | undefined} parent @param {number} n */
function sentID(parent, n) {
  const id = `${parent}/${n}`
  if (parent && Buffer.byteLength(id) <= 200) return id
  const crypto = require('node:crypto')
  return parent ? crypto.createHash('sha256').update(id).digest('hex') : crypto.randomUUID()
}

/**
 * Converts a schedule's period to seconds. It may be a number, or a duration as in magne.yaml.
 * @param {string} name
 * @param {number | string | undefined} value
 * @returns {number | undefined}
 */
function period(name, value) {
  if (typeof value === 'string' && /^(\d+[smhdw])+$/.test(value)) {
    /** @type {Record<string, number>} */
    const units = { s: 1, m: 60, h: 3600, d: 86400, w: 604800 }
    return [...value.matchAll(/(\d+)(.)/g)].reduce((sum, [, n, unit]) => sum + Number(n) * units[unit], 0)
  }
  if (typeof value !== 'string' && Number.isInteger(value ?? 0)) return value
  throw new RangeError(`${name} is a number of whole seconds, or a text like '90s', '15m', '1h30m' or '1d'`)
}

/**
 * Converts seconds to milliseconds. Invalid values such as Infinity become 0, which uses the pool's backoff.
 * @param {any} seconds
 */
function milliseconds(seconds) {
  const n = Math.round(Number(seconds) * 1000)
  return Number.isFinite(n) ? Math.min(Math.max(0, n), 2 ** 48) : 0
}

/**
 * Converts an optional time in a task's options to seconds. It may be a number, or a text such as '15m'.
 * @param {string} name @param {number | string | undefined} time
 */
function secondsOf(name, time) {
  const seconds = typeof time === 'string' ? period(name, time) : time
  checkTime(name, seconds, typeof time !== 'string')
  return seconds
}

module.exports = {
  checkOptions,
  checkText,
  checkTime,
  delayOf,
  isPlain,
  known,
  merge,
  milliseconds,
  only,
  period,
  secondsOf,
  sentID,
  written,
}
