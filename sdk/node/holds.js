'use strict'
// Holds, which pause the jobs of one key of a limit (docs/customers.md).
const { checkText, secondsOf } = require('./worker/options')
const { definitionOf } = require('./worker/tasks')

/** @param {number | string} duration */
function holdSeconds(duration) {
  const seconds = secondsOf('duration', duration)
  if (!seconds) throw new RangeError(`duration ${duration}: want more than 0 seconds. To end a hold, call release`)
  return seconds
}

/**
 * Returns the arguments of magne.hold. The key is the text that an instance reads from a job's argument.
 * @param {string | import('./job').Definition} task @param {unknown} key @param {number} seconds
 */
function holdRequest(task, key, seconds) {
  if (typeof key !== 'string' && typeof key !== 'bigint' && !Number.isSafeInteger(key)) {
    throw new TypeError("key: want the value of the task's per as a string or an integer")
  }
  if (key === '') throw new RangeError("the key is empty: want the value of the task's per")
  checkText('key', String(key))
  return { task: definitionOf(task).name, key: String(key), seconds }
}

/** @param {import('./status').JobRecord} record */
function holdOf({ task, throttle, key, until }) {
  return { ...(task && { task }), ...(throttle && { throttle }), key, until: new Date(until) }
}

module.exports = { holdOf, holdRequest, holdSeconds }
