'use strict'
// Describes what a task has thrown, for replies and for the log.
const util = require('node:util')
const { CAUSES, TEXT, TRACE } = require('./constants')

/** @param {unknown} e */
function isError(e) {
  return e instanceof Error || util.types.isNativeError(e)
}

/** Returns the text of what was thrown. The other properties of an object may hold credentials. @param {any} e */
function messageOf(e) {
  if (Object(e) !== e) return util.inspect(e)
  return isError(e) || typeof e.message === 'string'
    ? String(e.message)
    : 'an object that is not an Error and has no message'
}

/**
 * Returns an error's name, which survives minification. A name that only a base class has given it does not count.
 * @param {any} e
 */
function kindOf(e) {
  let own = typeof e?.name === 'string' && isError(e) && !/^(error)?$/i.test(e.name)
  for (let base = own && Object.getPrototypeOf(e.constructor ?? {}); base; base = Object.getPrototypeOf(base)) {
    own &&= base.name !== e.name
  }
  return own ? e.name : (e?.constructor?.name ?? typeof e)
}

/** Returns the beginning of the stack of an error and of each of its causes, and nothing else. @param {any} error */
function traceOf(error) {
  const errors = new Set([error])
  for (const e of errors) {
    for (const cause of [e?.cause, ...(e instanceof AggregateError ? e.errors : [])]) {
      if (cause !== undefined && cause !== null && errors.size < CAUSES) errors.add(cause)
    }
  }
  const share = Math.floor(TRACE / errors.size)
  const first = (/** @type {string} */ text, /** @type {number} */ bytes) =>
    Buffer.from(text).toString('utf8', 0, bytes)
  return [...errors]
    .map((e) => {
      const stack = isError(e) && typeof e.stack === 'string' ? e.stack : messageOf(e)
      const frames = stack.indexOf('\n    at ')
      return first(frames < 0 ? stack : first(stack.slice(0, frames), share >> 1) + stack.slice(frames), share)
    })
    .join('\nCaused by: ')
}

/**
 * Returns value with the errors in its arrays and plain objects replaced by their stacks.
 * @param {any} value
 * @returns {any}
 */
function withoutErrors(value, depth = 4) {
  if (isError(value)) return traceOf(value)
  if (
    !depth ||
    Object(value) !== value ||
    !(Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype)
  ) {
    return value
  }
  let copy = value
  for (const [key, { value: item }] of Object.entries(Object.getOwnPropertyDescriptors(value))) {
    const replaced = withoutErrors(item, depth - 1)
    if (!Object.is(replaced, item)) {
      copy = Object.assign(Array.isArray(copy) ? [...copy] : { ...copy }, { [key]: replaced })
    }
  }
  return copy
}

/** @param {any} text */
function clip(text) {
  const whole = String(text)
  return whole.length > TEXT ? whole.slice(0, TEXT - 3) + '...' : whole
}

module.exports = { clip, kindOf, messageOf, traceOf, withoutErrors }
