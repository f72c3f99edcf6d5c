'use strict'
// Reads a Retry-After header by the same rules as the program; sdk/testdata/retry-after.json has the cases.
const util = require('node:util')

const LONGEST_AFTER = 86400 // seconds; some servers send the year 9999
const DURATION_PART = /(\d+(?:\.\d+)?)(ms|[smhdw])/g
/** @type {Record<string, number>} */
const UNIT_SECONDS = { ms: 0.001, s: 1, m: 60, h: 3600, d: 86400, w: 604800 }
let warnedOfAfter = false

/** Converts the option after of RateLimited to seconds. 0 means the pool's backoff. @param {unknown} after */
function retryAfter(after) {
  if (typeof after === 'number') return after
  const text = `${after ?? ''}`.trim()
  const seconds = util.types.isDate(after) ? (after.getTime() - Date.now()) / 1000 : headerSeconds(text)
  if (Number.isNaN(seconds) && !warnedOfAfter) {
    warnedOfAfter = true
    process.emitWarning(
      `RateLimited: after '${text.slice(0, 40)}' is not a delay or a date, so the backoff applies: pass seconds`,
      'MagneActorsWarning',
    )
  }
  return Math.min(Math.max(seconds, 0), LONGEST_AFTER) || 0
}

/** Returns the seconds that a header asks for, or NaN if it is invalid. @param {string} text */
function headerSeconds(text) {
  if (/^(\d+(\.\d+)?)?$/.test(text)) return Number(text)
  if (!text.replace(DURATION_PART, '')) {
    return [...text.matchAll(DURATION_PART)].reduce((sum, [, n, unit]) => sum + Number(n) * UNIT_SECONDS[unit], 0)
  }
  // Date.parse finds a date in almost any text with a number, and reads one without a zone as local time.
  const date = text.replace(/:\d\d \d{4}$/, '$& GMT') // the format of asctime has no zone
  const hasTimeAndZone = /\d\d:\d\d:\d\d.*(Z|GMT|UTC|[+-]\d\d:?\d\d)$/.test(date)
  return hasTimeAndZone ? (Date.parse(date) - Date.now()) / 1000 : NaN
}

module.exports = { retryAfter }
