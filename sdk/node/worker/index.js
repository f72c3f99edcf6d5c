'use strict'
/**
 * Run JavaScript functions as tasks of magne-actors (protocol MWP/1).
 *
 *     const { Worker, Retry, Discard, current } = require('./magne-worker')
 *
 *     const worker = new Worker({ concurrency: 10 })
 *     worker.task('resize', async (path, width) => {
 *       const t = current()                                   // take it first, and pass it on
 *       if (!(width > 0)) throw new Discard('no width')       // dead-letter, do not try again
 *       const res = await fetch(path, { signal: t.signal })   // aborted when the task is cancelled
 *       if (res.status === 503) throw new Retry('not ready', { after: 5 }) // later; no attempt is used up
 *       t.progress(50, 'downloaded')
 *       t.send('upload', path)                                // a child job, sent if this task succeeds
 *       return { path }                                       // the result: JSON, or a Buffer as it is
 *     }, { retry: 10, rateLimit: '10/s' })
 *     worker.run()
 *
 * This SDK is one file without dependencies, for Node 18 or later. Copy it beside
 * your program.
 *
 * A task is called with the job's args. If the job has kwargs, they follow as one
 * more argument, an object. If the message's content type is not application/json,
 * the only argument is the body, as a Buffer. The return value is sent to the
 * caller, if one is waiting for it. The environment has only the variables named in
 * process.env, process.secrets and process.env_inherit of magne.yaml.
 *
 * A task with { durable: true } can use current().step, sleep, waitFor and gather.
 * define() gives a task a schema for its argument, and worker.use() adds middleware.
 * batched() lets concurrent jobs share one call of a function that takes an array.
 * If the program has registered OpenTelemetry, each task runs in its job's trace.
 * The manual is docs/node.md in the repository of magne-actors.
 *
 * Output from console goes to the log of magne-actors, with the job's id. Output
 * written to process.stdout gets the id only with concurrency 1. Do not block the
 * event loop: a blocked worker cannot receive a cancellation or send heartbeats.
 */
try {
  require('node:fs')
} catch {
  // a bundle in ESM format has no require, which this package and amqplib need for Node's own modules
  ;/** @type {any} */ (globalThis).require = /** @type {any} */ (process)
    .getBuiltinModule?.('node:module')
    .createRequire(process.argv[1] ?? process.execPath)
}
const { batched } = require('./batches')
const { HEADERS, HOOK, LONGEST, MEMBER, QUEUE, TASKS, UNCONFIRMED, VERSION, shared } = require('./constants')
const { Context, checkChildCount, current, currentContext, storage } = require('./context')
const { AFTER } = require('./durable')
const { argument, checkedJSON, decode, encode, stringify } = require('./encoding')
const { Cancelled, Discard, RateLimited, Retry, StepError, StepFailed, Suspended, WaitTimeout } = require('./errors')
const {
  checkOptions,
  checkText,
  checkTime,
  delayOf,
  isPlain,
  known,
  merge,
  only,
  secondsOf,
  sentID,
  written,
} = require('./options')
const { describeError } = require('./replies')
const { scheduleJSON } = require('./schedules')
const { STOPPED_STEP } = require('./stopped')
const { checkInput, define, definitionOf, parse } = require('./tasks')
const { openTelemetry } = require('./tracing')
const { Worker } = require('./worker')

// For the other files of the package magne-actors, which check jobs in the same way.
const internal = {
  AFTER,
  HEADERS,
  HOOK,
  LONGEST,
  MEMBER,
  QUEUE,
  STOPPED_STEP,
  TASKS,
  UNCONFIRMED,
  VERSION,
  argument,
  checkChildCount,
  checkInput,
  checkOptions,
  checkText,
  checkTime,
  checkedJSON,
  currentContext,
  decode,
  definitionOf,
  delayOf,
  describeError,
  encode,
  isPlain,
  known,
  merge,
  only,
  openTelemetry,
  parse,
  scheduleJSON,
  secondsOf,
  sentID,
  shared,
  storage,
  stringify,
  written,
}

module.exports = {
  Cancelled,
  Context,
  Discard,
  RateLimited,
  Retry,
  StepError,
  StepFailed,
  Suspended,
  WaitTimeout,
  Worker,
  batched,
  current,
  define,
  internal,
}
