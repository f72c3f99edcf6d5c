'use strict'
// Calls a task's middleware and its function.
const { setImmediate: nextTurn } = require('node:timers/promises')
const util = require('node:util')
const { Discard } = require('./errors')
const { parseInput } = require('./tasks')
/** @import { Context } from './context' */
/** @import { Definition } from './tasks' */

/** @typedef {(task: Context, run: () => Promise<unknown>) => unknown} Middleware */

/**
 * Calls a task's function with the job's arguments.
 * @param {{definition: Definition, fn: Function}} task
 * @param {Context} ctx
 */
async function invoke({ definition: { name, input }, fn }, ctx) {
  const result = await (input ? fn(await parseInput(name, input, ctx.arguments(), Discard)) : fn(...ctx.arguments()))
  ctx.throwIfStoppedEarly()
  if (util.types.isGeneratorObject(result)) {
    // calling a function* runs none of its code
    throw new Discard(
      `the task ${name} has returned a generator, whose code has not run: remove its yield, or iterate over it in the task`,
    )
  }
  return result
}

/**
 * Calls one middleware. If that returns while the task is still running, for example because of a
 * missing await, the task's own outcome counts. Otherwise the job would be acked too early.
 * @param {Middleware} middleware @param {Context} ctx @param {() => Promise<unknown>} run
 */
async function wrap(middleware, ctx, run) {
  /** @type {Promise<unknown> | undefined} */
  let unfinished
  let called = false
  const result = await middleware(ctx, () => {
    called = true
    const running = (unfinished = run())
    // Wait one turn, so that a task that fails immediately still counts as unfinished for a middleware that does not
    // wait.
    const reported = running
      .finally(() => nextTurn())
      .finally(() => {
        if (unfinished === running) unfinished = undefined
      })
    reported.catch(() => {}) // the caller of wrap gets the error if the middleware ignores this promise
    return reported
  })
  if (!called && result === undefined) {
    throw new Error(
      `middleware has returned nothing without calling run(), so the task ${ctx.name} has not run: to skip a task, return null`,
    )
  }
  return unfinished ?? result
}

module.exports = { invoke, wrap }
