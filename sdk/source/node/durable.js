'use strict'
// The steps of a durable task: recorded failures, queues of signals, and branches that wait independently.
const { setImmediate: nextTurn } = require('node:timers/promises')
const { BranchGroup, durableRun, watchAwait, watchCombinators } = require('./branches')
const { TEXT } = require('./constants')
const { clip, kindOf, messageOf } = require('./error-text')
const { Discard, Retry, StepError, StepFailed, Suspended, WaitTimeout } = require('./errors')
const { milliseconds, sentID } = require('./options')
const { basesOf } = require('./policies')
const { checkOutsideStep, runningStep, signalValue, stepValue } = require('./steps')
const { StoppedOperations } = require('./stopped')
/** @import { Schema } from './tasks' */

const GRACE = 5000 // milliseconds for which a job that has to wait lets its other branches do work outside steps

/** @typedef {(kind: string, name: string, seconds?: number, value?: string, message?: string) => Promise<string>} Request */
/**
 * A step or a wait. It has resume while it is held back after the failure of a branch.
 * @typedef {{kind: string, key: string, id: string, awaited: boolean, error?: unknown, resume?: () => void, stopped?: boolean}} Operation
 */

/** One run of a durable job. A wait that is not over never settles, so no catch can take it for a failure. */
class DurableRun {
  #request
  #log
  /** @type {Record<string, any>} */ #values
  /** @type {Record<string, {kind: string, message: string}>} */ #failures
  #round
  #stopped
  /** @type {Set<BranchGroup>} */ #groups = new Set() // those that the task still waits for
  /** @type {Map<string, number>} */ #uses = new Map() // how often the run has used each name
  /** @type {Set<string>} */ #inUse = new Set()
  /** @type {Operation[]} */ #open = [] // the waits that are not over
  /** @type {Operation[]} */ #failed = []
  /** @type {unknown} */ #stop // a misuse or a restart. The task may catch it, so nothing starts afterwards
  #running = 0 // operations that neither have ended nor wait
  #branches = 1 // those that can each reach a wait
  #begun = 0 // all operations of this run
  #begunThisTurn = false
  #ended = false
  /** @type {() => void} */ #changed = () => {}

  /** @param {any} start what earlier runs have recorded @param {Request} request @param {(message: string) => void} log */
  constructor(start, request, log) {
    this.#values = start.values ?? {}
    this.#failures = start.failures ?? {}
    this.#round = start.round ?? 0
    this.#request = request
    this.#log = log
    this.#stopped = new StoppedOperations(this.#values, request)
  }

  /** Calls the task. Rejects with Suspended when all its branches have ended or wait. @param {() => Promise<unknown>} task */
  async run(task) {
    watchCombinators()
    /** @type {{result?: unknown, error?: unknown} | undefined} */
    let outcome
    durableRun.run(this, task).then((result) => ({ result }), (error) => ({ error })).then((settled) => {
      outcome = settled
      this.#ended = true
      this.#changed()
    })
    let late
    do late = await this.#untilIdle()
    while (this.#stopBranches())
    this.#ended = true
    if (this.#stop) throw this.#stop
    if (!outcome) {
      if (this.#open.every(({ id }) => this.#stopped.has(id))) {
        throw new StepError(`${this.#open[0].key} was stopped by the failure of another branch, which no longer fails: give it a new name`)
      }
      if (late) this.#log('the job waits although one of its branches is still busy: put slow work into a step')
      if ([...this.#groups].some(({ failed }) => failed)) this.#log('a branch has failed, and Promise.all reports that after the waits of its other branches')
      await this.#stopped.save()
      await this.#request('suspend', '')
      throw new Suspended('the job is suspended until its wait is over')
    }
    if ('error' in outcome) throw outcome.error
    const ignored = this.#failed.find(({ awaited }) => !awaited)
    if (ignored) throw ignored.error
    if (this.#open.length && !this.#failed.length) throw new StepError('the task has returned while one of its branches still waits: await each step and wait')
    return outcome.result
  }

  /** Resolves to true if a branch is still busy outside steps. */
  async #untilIdle() {
    const waits = () => !this.#running && this.#open.length > 0
    const idle = () => !this.#running && this.#ended || waits() && (this.#stop || this.#open.filter(({ awaited }) => awaited).length >= this.#branches)
    for (;;) {
      if (idle()) await nextTurn() // the task may continue from a step that has just ended
      if (idle()) return false
      /** @type {NodeJS.Timeout | undefined} */
      let timer
      const late = await new Promise((resolve) => {
        this.#changed = () => resolve(false)
        if (waits() && this.#open.some(({ id }) => !this.#stopped.has(id))) timer = setTimeout(resolve, GRACE, true)
      })
      clearTimeout(timer)
      if (late) return true
    }
  }

  /**
   * Returns what the task gets in place of all. If the branches use steps, it reports a failure only when none of them can continue.
   * @param {Promise<unknown>[]} branches @param {Promise<unknown>} all
   */
  onBranches(branches, all) {
    if (this.#ended) return all
    const add = (/** @type {number} */ n) => () => {
      this.#branches += n
      this.#changed()
    }
    this.#branches += branches.length - 1
    for (const branch of branches) branch.then(add(-1), add(-1))
    const group = new BranchGroup(branches)
    group.mustEnd = this.#inUse.size > branches.length || this.#open.some(({ awaited }) => awaited)
    this.#groups.add(group)
    const begunBefore = this.#begun - this.#inUse.size
    const reported = all.then(undefined, (error) => this.#begun === begunBefore || this.#stop || this.#ended ? Promise.reject(error) : group.holdFailure())
    const end = () => {
      this.#groups.delete(group)
      if (group.failed) this.#resumeSteps()
      add(1)()
    }
    reported.then(end, end)
    return reported
  }

  /** Returns the group that has failed, if it is the only group. JavaScript does not show which branch a step is in. */
  #failedGroup() {
    const [group] = this.#groups
    return this.#groups.size === 1 && group.failed ? group : undefined
  }

  /**
   * Called when all branches wait. After a failure, stops the other branches for good and reports it. If the waits may belong
   * to other code too, it lets the branches run to their end instead. Returns whether the run continues.
   */
  #stopBranches() {
    if (this.#ended || this.#stop) return false
    const group = this.#failedGroup()
    const waits = this.#open.filter(({ awaited }) => awaited)
    if (group?.pending.size !== waits.length || group.mustEnd && !waits.every(({ id }) => this.#stopped.has(id))) return this.#resumeSteps()
    if (waits.some(({ kind }) => kind === 'gather')) return false // its members must not run after the task has handled the failure
    for (const operation of this.#open.filter(({ awaited, resume }) => awaited || resume)) {
      operation.stopped = true
      this.#stopped.add(operation.id)
      this.#inUse.delete(operation.key)
    }
    this.#open = this.#open.filter(({ stopped }) => !stopped)
    for (const i of group.pending) watchAwait(group.branches[i], () => this.#refuseStopped())
    this.#branches -= group.pending.size
    group.report()
    return true
  }

  #refuseStopped() {
    this.#stop ??= new StepError('the task awaits a branch that Promise.all has stopped after the failure of another: use Promise.allSettled instead')
    this.#ended = true
    this.#changed()
  }

  /** Keeps a step from starting after the failure of a branch. @param {Operation} operation */
  async #holdStep(operation) {
    this.#running--
    this.#open.push(operation)
    this.#changed()
    await new Promise((resolve) => { operation.resume = () => resolve(undefined) })
  }

  /** Starts the steps that were held back, and returns whether there were any. */
  #resumeSteps() {
    const held = this.#open.filter(({ resume }) => resume)
    if (!held.length || this.#ended || this.#stop) return false
    for (const group of this.#groups) group.mustEnd = true
    this.#open = this.#open.filter(({ resume }) => !resume)
    this.#running += held.length
    for (const operation of held) {
      operation.resume?.()
      delete operation.resume
    }
    return true
  }

  /** @param {string} name of the combinator */
  onRace(name) {
    if (!this.#begunThisTurn && !(this.#inUse.size && this.#branches === 1)) return
    this.#stop ??= new StepError(`Promise.${name} of steps or waits could have another winner in the next run: ` +
      'use waitAny with a timeout for signals and times, and put any other race inside one step')
    this.#changed()
  }

  /** Carries out the nth use of a name. @template T @param {string} kind @param {string} name @param {(n: number, operation: Operation) => Promise<T>} body */
  #perform(kind, name, body) {
    /** @type {Operation} */
    const operation = { kind, key: `${kind} "${name}"`, id: '', awaited: false }
    if (!this.#begunThisTurn) queueMicrotask(() => { this.#begunThisTurn = false })
    this.#begunThisTurn = true
    return watchAwait(this.#carryOut(operation, body), () => {
      if (operation.stopped) this.#refuseStopped()
      operation.awaited = true
      this.#changed()
    })
  }

  /** @template T @param {Operation} operation @param {(n: number, operation: Operation) => Promise<T>} body @returns {Promise<T>} */
  async #carryOut(operation, body) {
    const { key } = operation
    checkOutsideStep(key)
    if (this.#inUse.has(key)) this.#stop ??= new StepError(`${key} is used by two branches at the same time: give each branch its own names`)
    if (this.#ended || this.#stop instanceof Suspended) return new Promise(() => {})
    const n = this.#count(key)
    operation.id = occurrence(key, n)
    this.#inUse.add(key)
    this.#begun++
    this.#running++
    try {
      await undefined // a race is found in this turn, before anything has started
      if (!this.#stop) await this.#stopped.save()
      if (this.#stop) throw this.#stop
      if (this.#stopped.has(operation.id)) throw new Suspended('an earlier run has stopped this branch')
      const result = await body(n, operation)
      this.#inUse.delete(key)
      return result
    } catch (e) {
      if (e instanceof Suspended) {
        this.#open.push(operation)
        return new Promise(() => {})
      }
      this.#inUse.delete(key)
      if (e instanceof StepFailed || e instanceof WaitTimeout) this.#failed.push(Object.assign(operation, { error: e }))
      else this.#stop ??= e
      throw e
    } finally {
      this.#running--
      this.#changed()
    }
  }

  /** @param {string} key */
  #count(key) {
    const n = (this.#uses.get(key) ?? 0) + 1
    this.#uses.set(key, n)
    return n
  }

  /** @param {string} name @param {() => unknown} fn @param {object} [retry] the step's own policy */
  step(name, fn, retry) {
    return this.#perform('step', name, async (n, operation) => {
      if (typeof fn !== 'function') throw new StepError(`step "${name}": pass a function, instead of calling it`)
      const key = occurrence(name, n)
      if (Object.hasOwn(this.#failures, key)) throw stepFailed(key, this.#failures[key])
      if (`step:${key}` in this.#values) return this.#values[`step:${key}`]
      const recorded = await this.#request('step', key)
      if (!recorded && this.#failedGroup()?.mustEnd === false) await this.#holdStep(operation)
      return JSON.parse(recorded || await this.#attempt(key, fn, retry))
    })
  }

  /** Calls a step's function, and records its outcome unless it is tried again. @param {string} key @param {() => unknown} fn @param {object} [retry] */
  async #attempt(key, fn, retry) {
    let result
    try {
      result = await runningStep.run(key, fn)
    } catch (e) {
      if (e instanceof StepError) throw e
      const attempt = { kind: clip(kindOf(e)).slice(0, 256), bases: basesOf(e), permanent: e instanceof Discard, snooze: e instanceof Retry, retry }
      const after = e instanceof Retry ? milliseconds(e.after) / 1000 : 0
      const failure = await this.#request('failed', key, after, JSON.stringify(attempt), clip(messageOf(e)).slice(0, TEXT / 2))
      throw stepFailed(key, JSON.parse(failure))
    }
    return this.#request('record', key, 0, stepValue(key, result))
  }

  /** @param {string} name @param {number} seconds */
  sleep(name, seconds) {
    return this.#perform('sleep', name, async (n) => {
      if (!(`sleep:${occurrence(name, n)}` in this.#values)) await this.#request('sleep', occurrence(name, n), seconds)
    })
  }

  /**
   * @template T @param {string[]} names @param {number} timeout @param {Schema | undefined} schema
   * @param {(signal: {name: string, value: unknown}) => T} pick what the caller gets
   */
  wait(names, timeout, schema, pick) {
    const joined = Array.isArray(names) ? names.join('|') : ''
    return this.#perform('signal', joined, async (n) => {
      if (!joined || !names.every((name) => typeof name === 'string')) throw new StepError('want the name of a signal, or for waitAny an array of names')
      const key = `${joined}#${n}`
      const { name, value } = this.#values[`wait:${key}`] ?? JSON.parse(await this.#request('wait', key, timeout, JSON.stringify(names)))
      if (!name) throw new WaitTimeout(`signal "${joined}": no signal has arrived in time`)
      try {
        return pick({ name, value: await signalValue(name, value, schema) })
      } catch (e) {
        await this.#request('reject', key).catch(() => {}) // the wrong type matters more
        throw e
      }
    })
  }

  /** @param {string} name @param {(name: string) => Promise<unknown>} gather */
  gather(name, gather) {
    return this.#perform('gather', name, (n) => gather(occurrence(name, n)))
  }

  /** @param {() => string} encode returns the new arguments as a JSON array */
  restart(encode) {
    return this.#perform('restart', '', async () => {
      await this.#request('restart', '', 0, `{"args":${encode()}}`)
      throw this.#stop ??= new Suspended('the job starts again')
    })
  }

  /**
   * The id of a child job depends on the job and not on its position, because branches may send in another order in the next run.
   * @param {string} parent @param {Record<string, unknown>} job
   */
  childID(parent, { queue, task, args }) {
    if (this.#stop || this.#ended) throw this.#stop ?? new Suspended('the run has ended')
    const digest = require('node:crypto').createHash('sha256').update(JSON.stringify([queue, args])).digest('hex').slice(0, 12)
    const name = `${task}-${digest}${this.#round ? `@${this.#round}` : ''}`
    return sentID(`${parent}/${name}`, this.#count(`send ${name}`))
  }
}

/** @param {string} name @param {number} n */
function occurrence(name, n) {
  return n === 1 ? name : `${name}#${n}`
}

/**
 * Returns the error of a step that has failed for good. It is the same in every run, so that the task takes the same path.
 * @param {string} step @param {{kind: string, message: string}} failure
 */
function stepFailed(step, { kind, message }) {
  const Named = Object.defineProperty(class extends StepFailed {}, 'name', { value: kind }) // so that a dead letter has this kind
  return Object.assign(new Named(message), { name: kind, kind, step })
}

module.exports = { DurableRun }
