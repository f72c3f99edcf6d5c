'use strict'
// Warns about jobs that the broker accepts, but that will become dead letters.

const MAX_DEPTH = 64 // codec.MaxDepth
const MAX_HEADERS = 65536 // the limit of a frame's header in the worker protocol

/** @param {string} task @param {string} args as JSON @param {object} [headers] */
function warnIfExceeded(task, args, headers) {
  // The message itself is one level.
  if (args.length > MAX_DEPTH && depthOf(args) + 1 > MAX_DEPTH) {
    process.emitWarning(
      `a job of ${task} will fail: it is nested deeper than 64 levels. Pass that argument as a JSON string`,
    )
  }
  if (headers && Buffer.byteLength(JSON.stringify(headers)) > MAX_HEADERS) {
    process.emitWarning(
      `a job of ${task} will fail in a worker process: its headers exceed 64 KiB. Pass the data as an argument`,
    )
  }
}

/** @param {string} json */
function depthOf(json) {
  let depth = 0
  let deepest = 0
  let inString = false
  for (let i = 0; i < json.length; i++) {
    const c = json[i]
    if (c === '\\') i++
    else if (c === '"') inString = !inString
    else if (inString) continue
    else if (c === '[' || c === '{') deepest = Math.max(deepest, ++depth)
    else if (c === ']' || c === '}') depth--
  }
  return deepest
}

module.exports = { warnIfExceeded }
