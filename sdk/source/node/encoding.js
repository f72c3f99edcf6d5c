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
      return asArray(v) // toJSON may have returned a typed array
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

/** Converts a typed array, which JSON would turn into an object without a length. @param {any} v */
function asArray(v) {
  return util.types.isTypedArray(v) ? Array.from(/** @type {ArrayLike<unknown>} */ (v)) : v
}

/**
 * Names the type of an object if JSON loses its content, else returns ''.
 * @param {any} holder @param {string} key @param {any} v holder[key] after toJSON
 */
function lostType(holder, key, v) {
  if (v === null) return util.types.isDate(holder[key]) ? 'invalid Date' : ''
  if (util.types.isBoxedPrimitive(v)) return ''
  const losesMessage = util.types.isNativeError(v) && !Object.keys(v).includes('message')
  return losesMessage || missing(v, v, false) ? v.constructor?.name || 'object' : ''
}

/**
 * Encodes a task's result. A part that JSON empties does not make it throw, because a caller may need only the other
 * parts, or only the job's end.
 * @param {any} result @param {(what: string) => void} [onLoss] is called for each such part
 */
function encode(result, onLoss) {
  if (result === undefined || util.types.isUint8Array(result)) return result
  const text = JSON.stringify(result, function (key, v) {
    if (typeof v === 'number' && !Number.isFinite(v)) {
      throw new TypeError(`${key ? `${key} is ` : ''}${v}, which JSON would turn into null`)
    }
    if (typeof v !== 'object' || Array.isArray(v)) return v // most values need none of the slower checks below
    if (util.types.isTypedArray(v)) return asArray(v)
    if (util.types.isMap(v) || util.types.isSet(v)) {
      throw new TypeError(`${key ? `${key} is ` : ''}a ${v.constructor.name}, which JSON would turn into {}`)
    }
    const type = lostType(this, key, v)
    if (type) onLoss?.(key ? `the ${type} in ${key}` : `the ${type}`)
    return v
  })
  if (text === undefined) throw new TypeError(`a ${typeof result} is no JSON`)
  return Buffer.from(text)
}

module.exports = { argument, asArray, encode, missing }
