'use strict'
// Converts the results of a fake's jobs, as a worker and an instance would.
const util = require('node:util')
const { checkedJSON, decode, encode } = require('./worker/encoding')

/** Returns what a task has returned as its caller receives it. A Buffer is not converted. @param {unknown} value */
function asResult(value) {
  if (value === undefined || Buffer.isBuffer(value)) return value
  const text = Buffer.from(encode(value) ?? '').toString()
  try {
    return decode(text)
  } catch {
    return text ? text.replace(/\n$/, '') : undefined // a Uint8Array that holds text
  }
}

/** Returns the result for the record of a member, or the reason why it is dropped. @param {unknown} value */
function asMemberResult(value) {
  try {
    return { result: asResult(value) }
  } catch (/** @type {any} */ e) {
    return { error: { kind: 'result', message: e.message } }
  }
}

/** Like asResult for a value of `results`, which is never refused. @param {unknown} value */
function asFixedResult(value) {
  if (util.types.isUint8Array(value) && !Buffer.isBuffer(value)) return asResult(value)
  return decode(checkedJSON({ value }, () => '')).value
}

module.exports = { asFixedResult, asMemberResult, asResult }
