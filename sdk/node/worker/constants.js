'use strict'
// The version, the limits, and the symbols that all copies of the SDK share.

const VERSION = '0.12.0-dev'
const PROTO = 1
const TEXT = 4096 // characters of a message; fits into a frame header even if all are escaped
const TRACE = 4000 // bytes of the stacks of an error and its causes; magne-actors keeps only the last 4096
const CAUSES = 5 // the most errors that are reported for one failure
const LONGEST = 366 * 24 * 3600 // the longest delay of a job, in seconds
const OPTIONS = ['queue', 'delay', 'at', 'id', 'priority', 'expires', 'headers']
const HEADERS = 128 // the most headers that a job may have
const DEFINITION = Symbol.for('magne-actors.definition') // marks what define() returns
const TASKS = Symbol.for('magne-actors.tasks') // how Jobs.fake reaches the tasks of a Worker
const QUEUE = Symbol.for('magne-actors.queue') // how a Worker reads the default queue and the limits of a Jobs
const MAX_CHILDREN = 1000 // the new child jobs that an instance accepts from one run
const HOOK = ':on_failure' // ends the task name of a failure hook
const MEMBER = Symbol.for('magne-actors.member') // how gather reads what job() returns
const ENDED = Symbol.for('magne-actors.ended') // how current() asks a Context whether its task has ended
const UNCONFIRMED = Symbol.for('magne-actors.unconfirmed') // marks the errors of Jobs that a broker outage can cause
const OPENTELEMETRY = Symbol.for('opentelemetry.js.api.1') // the global under which an OpenTelemetry SDK registers
// Milliseconds for which a busy worker leaves tasks in its pipe; the supervisor takes them back after 10.
const UNREAD = 20
const EMPTY = Buffer.alloc(0)
const FLUSH = 2000 // milliseconds that a stopping worker waits for its spans to be exported

/**
 * Returns the first value that any copy of this file has registered under the name. A program may
 * load several copies of the package, through bundles or its dependencies, and they must share classes and state.
 * @template T @param {string} name @param {T} value @returns {T}
 */
function shared(name, value) {
  const globals = /** @type {any} */ (globalThis)
  return (globals[Symbol.for(`magne-actors.${name}`)] ??= value)
}

module.exports = {
  CAUSES,
  DEFINITION,
  EMPTY,
  ENDED,
  FLUSH,
  HEADERS,
  HOOK,
  LONGEST,
  MAX_CHILDREN,
  MEMBER,
  OPENTELEMETRY,
  OPTIONS,
  PROTO,
  QUEUE,
  TASKS,
  TEXT,
  TRACE,
  UNCONFIRMED,
  UNREAD,
  VERSION,
  shared,
}
