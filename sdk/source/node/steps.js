'use strict'
// What Context needs for durable steps.
const { AsyncLocalStorage } = require('node:async_hooks')
const { shared } = require('./constants')
const { argument } = require('./encoding')
const { Retry, StepError, Suspended, WaitTimeout } = require('./errors')
const { parse } = require('./tasks')
/** @import { Schema } from './tasks' */

/** @type {Record<string, new (message: string) => Error>} */
// The error class for each kind of response.
const STEP_ERRORS = { suspended: Suspended, timeout: WaitTimeout, refused: StepError, retry: Retry }

/** @type {AsyncLocalStorage<string>} */
const runningStep = shared('step', new AsyncLocalStorage()) // the name of the step whose function is running

/** @param {string} what */
function checkOutsideStep(what) {
  const step = runningStep.getStore()
  if (step !== undefined) {
    throw new StepError(`${what} is inside the step "${step}", which later runs skip: move it out of the step`)
  }
}

/** Returns the JSON of a step's result. @param {string} name @param {unknown} result */
function stepValue(name, result) {
  try {
    return argument(result ?? null, 0)
  } catch (/** @type {any} */ e) {
    throw new StepError(
      `the step "${name}" has run, but its result cannot be recorded: ${e.message.replace('argument 1', 'it')}`,
    )
  }
}

/** Parses the value of a signal. @param {string} name @param {unknown} value @param {Schema} [schema] */
function signalValue(name, value, schema) {
  const advice = 'send it again with a correct value, and replay the job'
  return schema
    ? parse(
        schema,
        value,
        (problems) => new StepError(`the signal "${name}" does not match the schema: ${problems}; ${advice}`),
      )
    : value
}

/** @param {string} what */
function notDurable(what) {
  return Promise.reject(
    new StepError(
      `${what} needs a job that has been durable since its first step: register the task with { durable: true }`,
    ),
  )
}

module.exports = { STEP_ERRORS, checkOutsideStep, notDurable, runningStep, signalValue, stepValue }
