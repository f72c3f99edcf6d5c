'use strict'
// Sends the output of console to the log of magne-actors.
const net = require('node:net')
const util = require('node:util')
const { currentContext } = require('./context')
const { withoutErrors } = require('./error-text')
/** @import { Channel } from './protocol' */

/**
 * Writes a marker that tells the supervisor which task prints the following lines. Skips redirected streams.
 * @param {string} text
 */
function mark(text) {
  for (const stream of [process.stdout, process.stderr]) {
    if (stream instanceof net.Socket && stream.writable) stream.write(`\x1emagne:${text}\n`)
  }
}

/** Sends what goes to console to the log of magne-actors. @param {Channel} channel */
function bridge(channel) {
  for (const [method, level] of Object.entries({
    debug: 'debug',
    log: 'info',
    info: 'info',
    warn: 'warning',
    error: 'error',
  })) {
    // @ts-ignore: by name
    console[method] = (...args) =>
      channel.log(currentContext().id, level, util.format(...args.map((arg) => withoutErrors(arg))))
  }
}

module.exports = { bridge, mark }
