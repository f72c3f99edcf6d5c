'use strict'
// Tells a durable run how its task combines promises. JavaScript has no way to ask what an async function is
// waiting for, so the combinators of Promise are wrapped when the first durable task runs. Outside such a
// task, and inside its steps, they are the original functions.
const { AsyncLocalStorage } = require('node:async_hooks')
const { shared } = require('./constants')
const { runningStep } = require('./steps')

/** @type {AsyncLocalStorage<{onBranches: (branches: Promise<unknown>[], all: Promise<unknown>) => Promise<unknown>, onRace: (name: string) => void}>} */
const durableRun = shared('durable', new AsyncLocalStorage())
const combinators = shared('combinators', { wrapped: false })

function watchCombinators() {
  if (combinators.wrapped) return
  combinators.wrapped = true
  const functions = /** @type {any} */ (Promise)
  for (const name of ['all', 'allSettled', 'race', 'any']) {
    const original = functions[name]
    functions[name] = Object.defineProperty(/** @this {any} @param {any} values */ function (values) {
      const run = durableRun.getStore()
      if (!run || runningStep.getStore() !== undefined || !values?.[Symbol.iterator]) return original.call(this, values)
      const branches = Array.from(values, (value) => Promise.resolve(value))
      const combined = original.call(this, branches)
      if (name.startsWith('all')) return run.onBranches(branches, combined)
      run.onRace(name)
      return combined
    }, 'name', { value: name })
  }
}

/** The branches of one call of Promise.all or Promise.allSettled. */
class BranchGroup {
  /** @type {Set<number>} */ pending // the positions of the branches that have not ended
  failed = false // Promise.all has a failure that it has not reported yet
  mustEnd = false // the run cannot tell these branches from others, so it cannot stop them
  /** @type {() => void} */ report = () => {}
  /** @type {Map<number, unknown>} */ #errors = new Map()

  /** @param {Promise<unknown>[]} branches */
  constructor(branches) {
    this.branches = branches
    this.pending = new Set(branches.keys())
    branches.forEach((branch, i) => branch.then(undefined, (error) => this.#errors.set(i, error)).then(() => {
      this.pending.delete(i)
      if (!this.pending.size) this.report()
    }))
  }

  /** Rejects when all branches have ended, or when report is called. The error is chosen by position, which is the same in every run. */
  async holdFailure() {
    this.failed = true
    if (this.pending.size) await new Promise((resolve) => { this.report = () => resolve(undefined) })
    throw this.#errors.get(this.branches.findIndex((_, i) => this.#errors.has(i)))
  }
}

/** Calls awaited when something first waits for the promise. @template T @param {Promise<T>} promise @param {() => void} awaited */
function watchAwait(promise, awaited) {
  promise.catch(() => {}) // the run reports an error that nothing has waited for
  return Object.defineProperties(promise, {
    constructor: { value: undefined }, // makes await call then
    then: {
      value: (/** @type {any} */ fulfilled, /** @type {any} */ rejected) => {
        awaited()
        return Promise.prototype.then.call(promise, fulfilled, rejected)
      },
    },
  })
}

module.exports = { BranchGroup, durableRun, watchAwait, watchCombinators }
