'use strict'
// Refuses jobs that the broker would accept, but that would become dead letters.

const DEFAULT_MAX_BODY = 1 << 20 // bytes; the default of a pool's max_body
const MAX_DEPTH = 64 // codec.MaxDepth
const MAX_HEADERS = 65536 // the limit of a frame's header in the worker protocol

/**
 * @param {string} task
 * @param {Buffer} body
 * @param {object | undefined} headers
 * @param {number} [maxBody]
 */
function checkLimits(task, body, headers, maxBody = DEFAULT_MAX_BODY) {
  if (body.length > maxBody) {
    throw new RangeError(
      `a job of ${body.length} bytes, more than maxBody (${maxBody}): store the data elsewhere and send a reference, ` +
        'or raise the limit in both the pool and Jobs',
    )
  }
  if (body.length > 2 * MAX_DEPTH && depthOf(body.toString('latin1')) > MAX_DEPTH) {
    throw new RangeError(`a job of ${task} is nested deeper than 64 levels: pass that argument as a JSON string`)
  }
  if (headers && Buffer.byteLength(JSON.stringify(headers)) > MAX_HEADERS) {
    throw new RangeError(`the headers of a job of ${task} exceed 64 KiB: pass the data as an argument`)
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

module.exports = { checkLimits }
