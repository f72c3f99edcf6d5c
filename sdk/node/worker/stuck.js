'use strict'
// Finds the jobs that can never end, because the error of a late send has interrupted the callback that they await.
// The callback has the context of an earlier job, so only the garbage collector can tell which job that is: nothing
// refers to its promise any more. A job that can still end is never reported.
/** @import { Context } from './context' */

class StuckJobs {
  /** @type {Map<Context, Promise<void>>} */ #runs = new Map()
  // The jobs that were running at a late send.
  /** @type {Map<Context, {run: WeakRef<Promise<void>>, message: string}>} */ #watched = new Map()
  /** @type {NodeJS.Timeout | undefined} */ #timer
  #interval = 1000
  #onStuck

  /** @param {(ctx: Context, error: Error) => void} onStuck */
  constructor(onStuck) {
    this.#onStuck = onStuck
  }

  /** @param {Context} ctx @param {Promise<void>} run resolves after the job's reply */
  add(ctx, run) {
    this.#runs.set(ctx, run)
  }

  /** @param {Context} ctx */
  delete(ctx) {
    this.#runs.delete(ctx)
    this.#watched.delete(ctx)
  }

  /** Watches the running jobs. @param {string} message not the error itself, whose stack refers to the callback */
  watch(message) {
    for (const [ctx, run] of this.#runs) this.#watched.set(ctx, { run: new WeakRef(run), message })
    this.#runs.clear()
    this.#schedule()
  }

  #schedule() {
    if (this.#watched.size && !this.#timer) this.#timer = setTimeout(() => this.#check(), this.#interval)
  }

  #check() {
    this.#timer = undefined
    if (!this.#watched.size) return
    const began = performance.now()
    collectGarbage()
    this.#interval = Math.max(1000, 100 * (performance.now() - began)) // collections take at most 1% of the time
    for (const [ctx, { run, message }] of this.#watched) {
      if (run.deref()) continue
      this.#watched.delete(ctx)
      this.#onStuck(ctx, new Error(`the task waits for a callback that has failed: ${message}`))
    }
    this.#schedule()
  }
}

/** An idle process may never collect garbage by itself. */
function collectGarbage() {
  try {
    require('node:v8').setFlagsFromString('--expose-gc')
    require('node:vm').runInNewContext('gc()')
  } catch {
    // in other runtimes, the check depends on their own collections
  }
}

module.exports = { StuckJobs }
