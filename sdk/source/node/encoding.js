'use strict'
// Encodes arguments and results as JSON.
const util = require('node:util')

/**
 * Encodes an argument as JSON. Throws for values that JSON.stringify would silently drop or empty.
 * @param {unknown} value @param {number} index
 */
function argument(value, index) {
  // A replacer makes JSON.stringify several times slower, and these need none.
  if (['string', 'number', 'boolean'].includes(typeof value) && !missing(value, value, false)) {
    return JSON.stringify(value)
  }
  const wrong = (/** @type {string} */ what) => new TypeError(`argument ${index + 1} is no JSON: ${what}`)
  /** @type {string | undefined} */
  let text
  try {
    text = JSON.stringify(value, function (key, v) {
      const what = missing(this[key], v, Array.isArray(this))
      if (what) throw wrong(key ? `${key} is ${what}` : what)
      return v
    })
  } catch (/** @type {any} */ e) {
    throw e.message.startsWith('argument ') ? e : wrong(e.message)
  }
  if (text === undefined) throw wrong('undefined')
  return text
}

/**
 * Describes v if JSON cannot represent it, else returns ''. original is v before toJSON.
 * @param {any} original
 * @param {any} v
 * @param {boolean} inArray
 */
function missing(original, v, inArray) {
  switch (typeof v) {
    case 'number':
      return Number.isFinite(v) ? '' : String(v)
    case 'string':
      return /\p{Surrogate}/u.test(v) ? 'half a character' : ''
    case 'undefined': // undefined properties are omitted, as usual in JSON
      return inArray ? 'undefined' : ''
    case 'function':
    case 'symbol':
      return `a ${typeof v}`
    case 'object': {
      if (v === null || Array.isArray(v)) return util.types.isDate(original) ? 'an invalid Date' : ''
      if (ArrayBuffer.isView(original)) return `a ${original.constructor.name}`
      // Object.prototype cannot be compared, because Jest runs tests in a realm that has its own.
      const prototype = Object.getPrototypeOf(v)
      if (!prototype || !Object.getPrototypeOf(prototype) || Object.keys(v).length) return ''
      const what = `a ${original.constructor?.name}`
      const isBuiltIn = Object.prototype.toString.call(v) !== '[object Object]' // such as a Map
      return isBuiltIn ? what : `${what} without public fields; if it is meant to be empty, pass { ...value }`
    }
  }
  return ''
}

/** @param {any} result */
function encode(result) {
  if (result === undefined || result instanceof Uint8Array) return result
  const text = JSON.stringify(result, (key, v) => {
    if (util.types.isMap(v) || util.types.isSet(v)) {
      throw new TypeError(`${key ? `${key} is ` : ''}a ${v.constructor.name}, which JSON would turn into {}`)
    }
    if (typeof v === 'number' && !Number.isFinite(v)) {
      throw new TypeError(`${key ? `${key} is ` : ''}${v}, which JSON would turn into null`)
    }
    return v
  })
  if (text === undefined) throw new TypeError(`a ${typeof result} is no JSON`)
  return Buffer.from(text)
}

module.exports = { argument, encode, missing }
