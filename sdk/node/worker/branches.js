'use strict'
// Tells a durable run how its task combines promises. JavaScript has no way to ask what an async function is
// waiting for, so the combinators of Promise are wrapped when the first durable task runs. Outside such a
// task, and inside its steps, they are the original functions.
const { AsyncLocalStorage } = require('node:async_hooks')
const { shared } = require('./constants')
const { StepError } = require('./errors')
const { runningStep } = require('./steps')
/** @import { Operation } from './history' */
/** @import { Scheduler } from './scheduler' */

const COMBINATORS = ['all', 'allSettled', 'race', 'any']

/** @type {AsyncLocalStorage<Branches>} */
const durableRun = shared('durable', new AsyncLocalStorage())
const combinators = shared('combinators', { wrapped: false })
/** @type {WeakMap<object, {operation: Operation, derived: boolean}>} */
const sources = new WeakMap() // for the promise of an operation, and those that then has made from it

/** Throws if this process does not let the SDK see the branches of a task. */
async function checkPromises() {
  let seesAwait = false
  await watchAwait(Promise.resolve(), (_, awaits) => (seesAwait = awaits))
  const readOnly = COMBINATORS.find((name) => !Reflect.set(Promise, name, Reflect.get(Promise, name)))
  if (seesAwait && !readOnly) return
  throw new Error(
    `durable tasks cannot keep their order on Node.js ${process.version}, because the SDK cannot observe ${readOnly ? `Promise.${readOnly}` : 'await'}: ` +
      'do not freeze Promise, upgrade the SDK, or use an earlier Node.js',
  )
}

async function watchCombinators() {
  if (!combinators.wrapped) await checkPromises()
  if (combinators.wrapped) return
  combinators.wrapped = true
  const functions = /** @type {any} */ (Promise)
  for (const name of COMBINATORS) {
    const original = functions[name]
    functions[name] = Object.defineProperty(
      /** @this {any} @param {any} values */ function (values) {
        const run = durableRun.getStore()
        if (!run || runningStep.getStore() !== undefined || !values?.[Symbol.iterator]) {
          return original.call(this, values)
        }
        const given = Array.from(values)
        const branches = given.map((value) => Promise.resolve(value))
        const combined = original.call(this, branches)
        if (name.startsWith('all')) return run.onBranches(given, branches, combined)
        run.onRace(name, given, branches, combined)
        return combined
      },
      'name',
      { value: name },
    )
  }
}

/** Counts the branches of one run, and stops those of a Promise.all that has failed. */
class Branches {
  /** @type {Set<BranchGroup>} */ #groups = new Set() // of all and allSettled, while the task waits for them
  /** @type {Set<BranchGroup>} */ #races = new Set()
  /** @type {Set<unknown>} */ #losers = new Set() // the branches that continue after their group has ended
  /** @type {Set<BranchGroup>} */ failing = new Set()
  #run

  /** @param {Scheduler} run */
  constructor(run) {
    this.#run = run
  }

  /** Returns how many branches can each reach a wait. */
  count() {
    return [...this.#groups, ...this.#races].reduce((n, group) => n + group.pending.size - 1, 1 + this.#losers.size)
  }

  get hasLosers() {
    return this.#losers.size > 0
  }

  get hasGroups() {
    return this.#groups.size + this.#races.size > 0
  }

  /**
   * Returns what the task gets in place of all. If the branches use steps, it reports a failure only when none of them
   * can continue.
   * @param {unknown[]} given @param {Promise<unknown>[]} branches @param {Promise<unknown>} all
   */
  onBranches(given, branches, all) {
    const run = this.#run
    if (run.isEnding) return all
    const group = new BranchGroup(branches, run.notify)
    for (const value of given) this.#losers.delete(value)
    const isEarlierWait = (/** @type {Operation} */ o) => o.kind !== 'step' && o.consumers > 0 && o.turn < run.turn
    const pending = run.pending.size - run.losers()
    const foreground = run.withoutDeadlines([...run.pending])
    group.mustEnd = foreground.length - run.losers() > branches.length || foreground.some(isEarlierWait)
    this.#groups.add(group)
    const begunBefore = run.begun - pending
    const reported = all.then(undefined, (error) => {
      if (run.begun === begunBefore || run.isEnding) {
        for (const i of group.pending) this.#addLoser(branches[i], branches[i])
        throw error
      }
      this.failing.add(group)
      return group.holdFailure()
    })
    const end = () => {
      this.#groups.delete(group)
      this.failing.delete(group)
      if (!group.pending.size) this.#forgetLosers()
      run.notify()
    }
    reported.then(end, end)
    return reported
  }

  /** @param {string} name @param {any[]} given @param {Promise<unknown>[]} branches @param {Promise<unknown>} race */
  onRace(name, given, branches, race) {
    const run = this.#run
    const { turn } = run
    const followsSteps = run.lastBegun?.turn === turn && run.pending.has(run.lastBegun)
    const group = new BranchGroup(branches, run.notify)
    this.#races.add(group)
    for (const value of given) this.#losers.delete(value)
    const end = () => {
      this.#races.delete(group)
      this.#forgetLosers()
      const begun = [...run.pending].filter((o) => o.consumers > 0 && o.turn >= turn)
      const isDirect = [...group.pending].some((i) => sources.get(given[i])?.operation.state)
      const losesSteps = isDirect || (followsSteps && !this.hasGroups && !this.#losers.size && begun.length > 0)
      if (!run.inOrder && run.turn > turn && losesSteps) {
        const advice = "could lose in the next run: use the step's option timeout, or race against current().sleep"
        if (isDirect) {
          run.refuse(
            new StepError(
              `a timer or other work outside steps has won Promise.${name} against a step or a wait, and ${advice}`,
            ),
          )
        } else run.warn(`work outside steps has won Promise.${name}. If a loser has steps, the winner ${advice}`)
      }
      if (!run.inOrder && !losesSteps) return
      for (const operation of begun) {
        operation.raced = true
        operation.inLoser ||= !this.hasGroups // otherwise it may belong to another branch
      }
      for (const i of group.pending) this.#onLoser(given[i], branches[i])
      run.mayAbandon ||= run.pending.size > 0
    }
    race.then(end, end)
  }

  /** A loser that is at no step or wait is usually a timer that was cleared, and never ends. */
  #forgetLosers() {
    if (!this.#run.pending.size && !this.hasGroups) this.#losers.clear()
  }

  /** @param {any} value @param {Promise<unknown>} branch */
  #onLoser(value, branch) {
    const { operation, derived } = sources.get(value) ?? {}
    if (operation?.state && (!derived || operation.kind === 'wait')) {
      this.#run.onLost(operation, derived ? branch : undefined)
    } else if (this.#run.pending.size) this.#addLoser(value, branch)
  }

  /** @param {unknown} value @param {Promise<unknown>} branch */
  #addLoser(value, branch) {
    const end = () => this.#losers.delete(value)
    this.#losers.add(value)
    branch.then(end, end)
  }

  /** Returns the group that has failed, if it is the only group. JavaScript does not show which branch a step is in. */
  failedGroup() {
    const [group] = this.failing
    return this.#groups.size === 1 ? group : undefined
  }

  /** Lets the branches run to their end, because the run cannot tell them from others. */
  letEnd() {
    for (const group of this.#groups) group.mustEnd = true
  }
}

/** The branches of one call of a combinator. */
class BranchGroup {
  /** @type {Set<number>} */ pending // the positions of the branches that have not ended
  mustEnd = false // the run cannot tell these branches from others, so it cannot stop them
  /** @type {() => void} */ report = () => {}
  /** @type {Map<number, unknown>} */ #errors = new Map()

  /** @param {Promise<unknown>[]} branches @param {() => void} changed */
  constructor(branches, changed) {
    this.branches = branches
    this.pending = new Set(branches.keys())
    branches.forEach((branch, i) =>
      branch
        .then(undefined, (error) => this.#errors.set(i, error))
        .then(() => {
          this.pending.delete(i)
          if (!this.pending.size) this.report()
          changed()
        }),
    )
  }

  /**
   * Rejects when all branches have ended, or when report is called. The error is chosen by position, which is the same
   * in every run.
   */
  async holdFailure() {
    if (this.pending.size) {
      await new Promise((resolve) => {
        this.report = () => resolve(undefined)
      })
    }
    throw this.#errors.get(this.branches.findIndex((_, i) => this.#errors.has(i)))
  }
}

/**
 * Calls awaited whenever something waits for the promise. It gets the promise that then() returns, and whether
 * the caller passes the outcome on, as await does.
 * @template T @param {Promise<T>} promise @param {(next: Promise<unknown>, awaits: boolean) => void} awaited
 */
function watchAwait(promise, awaited) {
  return Object.defineProperties(promise, {
    constructor: { value: undefined }, // forces `await` to call then()
    then: {
      configurable: true,
      value: (/** @type {any} */ fulfilled, /** @type {any} */ rejected) => {
        const next = Promise.prototype.then.call(promise, fulfilled, rejected)
        awaited(next, Boolean(fulfilled && rejected) || isResolver(fulfilled))
        return next
      },
    },
  })
}

/** Whether a callback is the resolve function of a promise. @param {any} callback */
function isResolver(callback) {
  return callback?.name === '' && String(callback).endsWith('{ [native code] }')
}

/**
 * Calls awaited for each caller that waits for an operation. A chain of then() calls counts once.
 * @template T
 * @param {Promise<T>} promise
 * @param {Operation} operation
 * @param {() => void} awaited
 * @returns {Promise<T>}
 */
function watchOperation(promise, operation, awaited, derived = false) {
  sources.set(promise, { operation, derived })
  if (derived && !operation.isWait) return promise
  let counted = derived
  return watchAwait(promise, (next, awaits) => {
    operation.inBackground = operation.isWait && !awaits && (operation.inBackground || !operation.consumers)
    if (!counted) awaited()
    counted = false
    watchOperation(next, operation, awaited, true)
  })
}

module.exports = { Branches, durableRun, watchAwait, watchCombinators, watchOperation }
