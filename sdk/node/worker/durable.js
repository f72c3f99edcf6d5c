'use strict'
// The steps of a durable task: recorded failures, queues of signals, and branches that wait independently.
const { setImmediate: nextTurn } = require('node:timers/promises')
const { durableRun, watchCombinators, watchOperation } = require('./branches')
const { TEXT } = require('./constants')
const { clip, kindOf, messageOf, traceOf } = require('./error-text')
const { decode, stringify } = require('./encoding')
const { AbortError, Discard, RateLimited, Retry, StepError, StepFailed, Suspended, WaitTimeout } = require('./errors')
const { History, Operation, occurrence } = require('./history')
const { milliseconds, sentID } = require('./options')
const { basesOf } = require('./policies')
const { GRACE, Scheduler } = require('./scheduler')
const { callStep, checkOutsideStep, signalValue, stepValue } = require('./steps')
/** @import { StepOptions } from './steps' */
/** @import { Schema } from './tasks' */

const AFTER = 'x-magne-after' // the header that names the last wait before a child job
const MAX_REPORTED_WAITS = 100 // for each task, because the name of a signal may contain an id
/** @type {Map<string, Set<string>>} */
const reportedWaits = new Map() // by task, the warnings about waits that this process has logged

/**
 * @typedef {(kind: string, name: string, seconds?: number, value?: string, message?: string) => Promise<string>}
 *   Request
 */

/**
 * One run of a durable job. By default a wait that is not over never settles, so no catch can take it for a failure.
 */
class DurableRun {
  throwsOnSuspend = false
  #taskName
  #request
  #log
  #history
  #scheduler
  #round
  #hasChildren
  #lastWait = ''
  #ended = false
  /** @type {Operation[]} */ #failed = []
  /** @type {Set<string>} */ #warnings = new Set()

  /**
   * @param {string} taskName
   * @param {any} start what earlier runs have recorded
   * @param {Request} request
   * @param {(message: string) => void} log
   */
  constructor(taskName, start, request, log) {
    this.#taskName = taskName
    this.#round = start.round ?? 0
    this.#hasChildren = Boolean(start.children)
    this.#request = request
    this.#log = log
    this.#history = new History(start)
    this.#scheduler = new Scheduler(this.#history, request, (message) => this.#warn(message))
  }

  /**
   * Calls the task. Rejects with Suspended when all its branches have ended or wait.
   * @param {() => Promise<unknown>} task
   */
  async run(task) {
    await watchCombinators()
    const scheduler = this.#scheduler
    const settled = durableRun
      .run(scheduler.branches, task)
      .then(
        (result) => ({ result }),
        (error) => ({ error }),
      )
      .then((outcome) => {
        this.#warnIfSuspended()
        scheduler.outcome = outcome
        scheduler.notify()
      })
    for (let continues = true; continues;) {
      // After an error, the loop continues until the running steps have ended.
      continues = await scheduler.takeTurn().catch((error) => Boolean((scheduler.stop ??= error)))
    }
    this.#ended = true
    scheduler.removeListeners()
    this.#warnOfSkippedCallbacks()
    try {
      if (scheduler.stop) throw scheduler.stop
      return scheduler.outcome ? this.#result(scheduler.outcome) : await this.#suspend()
    } finally {
      await this.#unwind(settled)
    }
  }

  /** @param {{result?: unknown, error?: unknown}} outcome */
  #result(outcome) {
    if ('error' in outcome) throw outcome.error
    const ignored = this.#failed.find(
      ({ consumers, raced, error }) => !consumers && !raced && !(error instanceof AbortError),
    )
    if (ignored) throw ignored.error
    const isForgotten = [...this.#scheduler.pending].some((o) => !o.isAborted && !(o.isWait && o.consumers))
    if (isForgotten && !this.#scheduler.mayAbandon) {
      throw new StepError('the task has returned while one of its branches still waits: await each step and wait')
    }
    if (!this.#scheduler.mayAbandon) this.#checkDropped()
    return outcome.result
  }

  /** Reports the branches that still wait when the task has returned. */
  #checkDropped() {
    const dropped = this.#scheduler.awaited().filter((o) => !o.inBackground && !o.isAborted)
    const forgotten = dropped.find((o) => o.kind === 'sleep' && this.#scheduler.isForgotten(o))
    if (forgotten) throw new StepError(neverRuns(`the code after ${forgotten.title}`))
    // The branch may be a listener or a loop of reminders that is meant to end here.
    if (dropped.length) this.#warnOncePerProcess(neverRuns(`the code after ${dropped[0].title}`))
  }

  async #suspend() {
    const scheduler = this.#scheduler
    if (!scheduler.states.open.size) {
      const [{ title }] = scheduler.pending
      throw (scheduler.stop = new StepError(
        `${title} was stopped by the failure of another branch, which no longer fails: give it a new name`,
      ))
    }
    scheduler.stop = new Suspended('the job is suspended until its wait is over')
    if (!scheduler.allWait()) {
      this.#warn(
        'the job is suspended although one of its branches is not at a step or a wait: put slow work into a step, use sleep in place of a timer, and do not wrap a wait in new Promise',
      )
    }
    if (scheduler.branches.failing.size) {
      this.#warn('a branch has failed, and Promise.all reports that after the waits of its other branches')
    }
    await scheduler.stopped.save()
    await this.#request('suspend', '')
    throw scheduler.stop
  }

  /**
   * Rejects the operations that have not ended, so that the task's finally blocks run.
   * @param {Promise<void>} settled
   */
  async #unwind(settled) {
    const { stop, states } = this.#scheduler
    const isInterrupted = Boolean(stop) && !(stop instanceof Suspended)
    const operations = this.throwsOnSuspend
      ? Object.values(states).flatMap((set) => [...set])
      : [...states.held, ...states.open].filter(({ kind }) => isInterrupted && kind === 'step')
    if (!operations.length) return
    const error = (this.#scheduler.stop ??= new Suspended('the run has ended'))
    await withoutCrash(error, async () => {
      for (const operation of operations) operation.reject(error)
      let timer
      await Promise.race([
        settled,
        new Promise((resolve) => {
          timer = setTimeout(resolve, this.throwsOnSuspend ? GRACE : 0)
        }),
      ])
      clearTimeout(timer)
    })
  }

  /** @param {string} message */
  #warn(message) {
    if (!this.#warnings.has(message)) this.#log(message)
    this.#warnings.add(message)
  }

  /** @param {string} message about a wait */
  #warnOncePerProcess(message) {
    const reported = reportedWaits.get(this.#taskName) ?? new Set()
    if (reported.has(message) || reported.size >= MAX_REPORTED_WAITS) return
    reportedWaits.set(this.#taskName, reported.add(message))
    this.#log(message)
  }

  #warnOfSkippedCallbacks() {
    for (const { title } of this.#scheduler.skippedCallbacks) {
      this.#warnOncePerProcess(
        `the wait for the ${title} has lost a race, so its callback does not run unless the wait is awaited again. To keep listening, await the wait in an async function and race that function. To stop listening, give the wait the option signal and abort it directly after the race`,
      )
    }
  }

  /** @param {Operation} operation */
  #failIfReturned({ kind, title, isAborted }) {
    const scheduler = this.#scheduler
    // Returning is a normal way to end the losers of a race.
    if (!scheduler.hasReturned || isAborted || scheduler.branches.hasLosers) return
    if (kind !== 'step' && !scheduler.isForgotten()) return
    const error = new StepError(neverRuns(kind === 'step' ? title : `the code after ${title}`))
    // After the end of the run, the job has already been reported as done.
    if (this.#ended) this.#warn(error.message)
    else scheduler.stop ??= error
  }

  #warnIfSuspended() {
    if (this.#ended && this.#scheduler.stop instanceof Suspended && !this.throwsOnSuspend) {
      this.#warn(
        'a task has continued after its job was suspended, which has no effect: put work beside a wait into a step, and in place of a timer such as p-timeout use the timeout of the wait',
      )
    }
  }

  /**
   * Carries out the next use of a name. attempt rejects with Suspended while it has to wait, and is then called again.
   * @template T
   * @param {string} kind
   * @param {string} name
   * @param {(operation: Operation) => Promise<T>} attempt
   * @param {AbortSignal} [abortSignal]
   * @param {string[]} signals
   */
  #perform(kind, name, attempt, abortSignal, signals = []) {
    const operation = new Operation(kind, name, this.#history.count(`${kind}:${name}`), signals)
    operation.abortSignal = abortSignal
    const promise = this.#carryOut(operation, attempt)
    promise.catch(() => {}) // the run reports an error that nothing has waited for
    return watchOperation(promise, operation, () => this.#scheduler.onAwait(operation))
  }

  /**
   * @template T
   * @param {Operation} operation
   * @param {(operation: Operation) => Promise<T>} attempt
   * @returns {Promise<T>}
   */
  async #carryOut(operation, attempt) {
    const scheduler = this.#scheduler
    checkOutsideStep(operation.title)
    this.#warnIfSuspended()
    this.#failIfReturned(operation)
    const isOver = this.#ended || scheduler.outcome || scheduler.stop instanceof Suspended
    // After the return, a rejection would be unhandled and end the process.
    const rejects = this.throwsOnSuspend && scheduler.stop && !scheduler.hasReturned
    if (isOver && !rejects) return new Promise(() => {})
    if (scheduler.stop) throw scheduler.stop
    try {
      return await scheduler.carryOut(operation, attempt)
    } catch (e) {
      if (e === operation.error) this.#onFailure(operation)
      else scheduler.stop ??= e
      throw e
    } finally {
      const hasWaited = operation.kind !== 'step' && !operation.isLosingWait
      if (this.#hasChildren && hasWaited && this.#isOutsideBranches()) this.#lastWait = operation.key
    }
  }

  #isOutsideBranches() {
    return !this.#scheduler.pending.size && !this.#scheduler.branches.hasGroups
  }

  /** @param {Operation} operation */
  #onFailure(operation) {
    const scheduler = this.#scheduler
    this.#failed.push(operation)
    scheduler.mayAbandon = true
    // The timeout or the abort of a background wait must not end the process.
    if (!(operation.error instanceof StepFailed)) return void withoutCrash(operation.error, async () => {})
    const isNew = !this.#history.positions.has(operation.key)
    if (isNew && !scheduler.branches.hasGroups && scheduler.awaited().some(({ raced }) => !raced)) {
      this.#warn(
        'a step has failed beside other branches, which continue even if the task undoes its work: to stop them, use Promise.all',
      )
    }
  }

  /** @param {Operation} operation @param {number} [seconds] @param {string} [value] */
  #begin(operation, seconds, value) {
    return this.#request(operation.kind, operation.name, seconds, value, 'ordered')
  }

  /** @param {string} name */
  isRecorded(name) {
    return this.#history.positions.has(`step:${occurrence(name, this.#history.nextUse(`step:${name}`))}`)
  }

  /** @param {string} name @param {() => unknown} fn @param {StepOptions} options */
  step(name, fn, options) {
    const { failures, values } = this.#history
    return this.#perform(
      'step',
      name,
      async (operation) => {
        if (typeof fn !== 'function') throw new StepError(`step "${name}": pass a function, instead of calling it`)
        if (Object.hasOwn(failures, operation.name)) throw stepFailed(operation.name, failures[operation.name])
        if (operation.key in values) return values[operation.key]
        return decode((await this.#begin(operation)) || (await this.#call(operation, fn, options)))
      },
      options.signal,
    )
  }

  /**
   * Calls a step's function, and records its outcome unless it is tried again.
   * @param {Operation} operation
   * @param {() => unknown} fn
   * @param {StepOptions} options
   */
  async #call(operation, fn, options) {
    const { name } = operation
    let result
    try {
      result = await callStep(name, fn, options)
    } catch (e) {
      if (e instanceof StepError) throw e
      if (operation.isAborted) throw new Suspended('the scheduler records the abort')
      const attempt = {
        kind: clip(kindOf(e)).slice(0, 256),
        bases: basesOf(e),
        permanent: e instanceof Discard,
        snooze: e instanceof Retry,
        rate_limited: e instanceof RateLimited,
        retry: options.retry,
        traceback: traceOf(e),
      }
      const after = e instanceof Retry ? milliseconds(e.after) / 1000 : 0
      this.#scheduler.joinQueue(operation, true)
      const failure = await this.#request(
        'failed',
        name,
        after,
        JSON.stringify(attempt),
        clip(messageOf(e)).slice(0, TEXT / 2),
      )
      throw stepFailed(name, JSON.parse(failure))
    }
    this.#scheduler.joinQueue(operation, false)
    return this.#request('record', name, 0, stepValue(name, result))
  }

  /** @param {string} name @param {number} seconds @param {AbortSignal} [signal] */
  sleep(name, seconds, signal) {
    return this.#perform(
      'sleep',
      name,
      async (operation) => {
        if (!(operation.key in this.#history.values)) await this.#begin(operation, seconds)
      },
      signal,
    )
  }

  /**
   * @template T @param {string[]} names @param {number} timeout @param {{schema?: Schema, signal?: AbortSignal}} options
   * @param {(signal: {name: string, value: unknown}) => T} pick what the caller gets
   */
  wait(names, timeout, { schema, signal }, pick) {
    const signals = Array.isArray(names) ? [...names] : []
    const joined = signals.join('|')
    return this.#perform(
      'wait',
      joined,
      async (operation) => {
        if (!joined || !signals.every((name) => typeof name === 'string')) {
          throw new StepError('want the name of a signal, or for waitAny an array of names')
        }
        const { name, value } =
          this.#history.values[operation.key] ?? decode(await this.#begin(operation, timeout, JSON.stringify(signals)))
        if (!name) {
          throw Object.assign(new WaitTimeout(`signal "${joined}": no signal has arrived in time`), {
            isRecorded: true,
          })
        }
        try {
          return pick({ name, value: await signalValue(name, value, schema) })
        } catch (e) {
          await this.#request('reject', operation.name).catch(() => {}) // the wrong type matters more
          throw e
        }
      },
      signal,
      signals,
    )
  }

  /** @param {string} name @param {(name: string, message: string) => Promise<unknown>} gather */
  gather(name, gather) {
    return this.#perform('gather', name, (operation) => gather(operation.name, 'ordered'))
  }

  /** @param {() => string} encode returns the new arguments as a JSON array */
  restart(encode) {
    return this.#perform('restart', '', async () => {
      await this.#request('restart', '', 0, `{"args":${encode()}}`)
      throw (this.#scheduler.stop ??= new Suspended('the job starts again'))
    })
  }

  /**
   * The id of a child job depends on the job and not on its position, because branches may send in another order in the
   * next run.
   * @param {string} parent @param {Record<string, any>} job
   */
  childID(parent, job) {
    if (this.#scheduler.isEnding) throw this.#scheduler.stop ?? new Suspended('the run has ended')
    const digest = require('node:crypto')
      .createHash('sha256')
      .update(stringify([job.queue, job.args]))
      .digest('hex')
      .slice(0, 12)
    const name = `${job.task}-${digest}${this.#round ? `@${this.#round}` : ''}`
    if (this.#lastWait && this.#isOutsideBranches()) job.headers = { ...job.headers, [AFTER]: this.#lastWait }
    return sentID(`${parent}/${name}`, this.#history.count(`send ${name}`))
  }
}

/** @param {string} what */
function neverRuns(what) {
  return `the task has returned, so ${what} never runs: await that branch, or abort it`
}

/** @type {Set<unknown>} */
const expectedErrors = new Set()

/** @param {unknown} error */
function onUnhandled(error) {
  if (!expectedErrors.has(error) && process.listenerCount('unhandledRejection') === 1) throw error
}

/**
 * Keeps an error from ending the process if it reaches a branch that the task has not awaited yet.
 * @param {unknown} error
 * @param {() => Promise<void>} fn
 */
async function withoutCrash(error, fn) {
  if (!expectedErrors.size) process.on('unhandledRejection', onUnhandled)
  expectedErrors.add(error)
  await fn()
  await nextTurn()
  expectedErrors.delete(error)
  if (!expectedErrors.size) process.off('unhandledRejection', onUnhandled)
}

/**
 * Returns the error of a step that has failed for good. It is the same in every run, so that the task takes the same
 * path.
 * @param {string} step @param {{kind: string, message: string}} failure
 */
function stepFailed(step, { kind, message }) {
  // A dead letter takes its kind from the name of the class.
  const Named = Object.defineProperty(class extends StepFailed {}, 'name', { value: kind })
  return Object.assign(new Named(message), { name: kind, kind, step })
}

module.exports = { AFTER, DurableRun }
