'use strict'
// Hands the outcomes of steps and waits to a durable task one at a time, in the same order in every run.
// The recorded outcomes come first, and nothing new starts before the task has them all. New outcomes follow in the
// order of the requests that have recorded them. The order is given up only if the task cannot continue, as after a
// code change.
const { setImmediate: nextTurn } = require('node:timers/promises')
const { Branches, watchAwait } = require('./branches')
const { AbortError, Cancelled, StepError, StepFailed, Suspended, WaitTimeout } = require('./errors')
const { STOPPED_STEP, StoppedOperations } = require('./stopped')
/** @import { Request } from './durable' */
/** @import { History, Operation } from './history' */

const GRACE = 5000 // milliseconds for which a job that has to wait lets its other branches do work outside steps
// A job that is suspended with only its deadline open misses that deadline, so it gets more time.
const GRACE_BESIDE_DEADLINE = 60000
const HIDDEN_BRANCHES = 'hidden branches' // an entry in the record of stopped branches
const { nextTick } = process // fake timers in a test may replace it later

class Scheduler {
  /** @type {Record<string, Set<Operation>>} */
  states = {
    held: new Set(), // they are new, and have not started
    running: new Set(), // their function or a request is in progress
    open: new Set(), // their wait or backoff is not over
    ready: new Set(), // the task has not got their outcome yet
    stopped: new Set(), // an earlier run has stopped their branch, and this one has not yet
    lost: new Set(), // waits for signals that have lost a race, and take none until they are awaited again
    abandoned: new Set(), // their branch is stopped
  }

  /** @type {Set<Operation>} */ pending = new Set() // all but the lost and the abandoned ones
  // A suspension, or the error for a misuse. The task may catch it, so it is kept to prevent further operations.
  /** @type {unknown} */ stop
  /** @type {{result?: unknown, error?: unknown} | undefined} */ outcome // of the task
  /** @type {Branches} */ branches = new Branches(this)
  turn = 0
  #outcomeTurn = 0 // the last one in which the task has got an outcome before it has ended
  begun = 0
  /** @type {Operation | undefined} */ lastBegun
  inOrder = true // the task is continuing from an outcome, and not from work outside steps
  mayAbandon = false // after a failure or a race, the task need not wait for all its branches
  // The losing waits with a callback that the task has continued past, and has not awaited again.
  /** @type {Set<Operation>} */ skippedCallbacks = new Set()
  /** @type {Map<string, Operation>} */ #latest = new Map() // by title
  /** @type {Operation[]} */ #recorded = [] // the ready operations that have a position, the earliest last
  /** @type {Set<Operation>} */ #queue = new Set() // those whose new outcome is recorded, or is being recorded
  /** @type {Set<Operation>} */ #failures = new Set() // those of the queue whose function has failed
  /** @type {Set<string>} */ #withdrawn = new Set() // the keys of lost and abandoned operations, for the next poll
  /** @type {Set<AbortSignal>} */ #abortSignals = new Set()
  /** @type {Operation | undefined} */ #lastOutcome // the one that the task has got in this turn
  /** @type {Operation[]} */ #lostCallbacks = [] // the waits with a callback that have lost a race in this turn
  /** @type {Set<Operation>} */ #unread = new Set() // losers with a recorded signal that the next wait should get
  #nextPoll = Infinity
  #active = performance.now()
  // The task has failed to reach a recorded outcome, so the run no longer waits for the recorded order.
  #hasLeftOrder = false
  #hasHiddenBranches // a library such as p-map runs branches that Branches does not count
  #refused = false
  #changed = false
  /** @type {() => void} */ #interruptSleep = () => {}
  #history
  #request

  /** @param {History} history @param {Request} request @param {(message: string) => void} warn */
  constructor(history, request, warn) {
    this.warn = warn
    this.#history = history
    this.#request = request
    this.stopped = new StoppedOperations(history.values, request)
    this.#hasHiddenBranches = this.stopped.recorded.has(HIDDEN_BRANCHES)
  }

  notify = () => {
    this.#changed = true
    this.#active = performance.now()
    this.#interruptSleep()
  }

  get isEnding() {
    return Boolean(this.stop || this.outcome)
  }

  get hasReturned() {
    return 'result' in (this.outcome ?? {})
  }

  /**
   * Whether the task has got no outcome between the start of an operation and its own end. It has then forgotten to await
   * that branch. By default, the operation is the one whose outcome was handed over in this turn.
   */
  isForgotten(operation = this.#lastOutcome) {
    return operation !== undefined && operation.turn >= this.#outcomeTurn
  }

  /** Ends the run without waiting for the task. @param {Error} error */
  refuse(error) {
    if (this.isEnding) return
    this.stop = error
    this.#refused = true
    this.notify()
  }

  /**
   * @template T
   * @param {Operation} operation
   * @param {(operation: Operation) => Promise<T>} attempt
   * @returns {Promise<T>}
   */
  async carryOut(operation, attempt) {
    this.#enter(operation)
    try {
      const abortKey = this.stopped.recorded.get(`aborted ${operation.label}`)
      if (abortKey) {
        this.#history.passed.add(operation.key)
        operation.abortKey = abortKey
      } else if (this.stopped.recorded.has(operation.label)) {
        this.#history.passed.add(operation.key)
        await this.#park(operation, 'stopped')
      }
      if (!this.#history.positions.has(operation.key)) await this.#park(operation, 'held')
      const result = await this.#untilEnded(operation, attempt)
      if (this.#history.positions.has(operation.key)) this.#insertRecorded(operation)
      else this.#queue.add(operation)
      await this.#park(operation, 'ready')
      // Several sleeps can end together, and the first may lead to the abort of another.
      if (abortKey || (operation.kind === 'sleep' && operation.isAborted)) operation.error = new AbortError(operation)
      if (operation.error) throw operation.error
      return /** @type {T} */ (result)
    } finally {
      this.#leaveQueue(operation)
      this.#move(operation, '')
    }
  }

  /** @param {Operation} operation */
  #enter(operation) {
    const { title } = operation
    const other = this.#latest.get(title)
    const isInUse = other && !other.isAborted && ['held', 'running', 'open'].includes(other.state)
    if (isInUse && !this.#history.positions.has(other.key)) {
      if (!this.inOrder && other.turn !== this.turn && other.consumers) {
        throw new StepError(
          `${title} is used by two branches, in an order that depends on work outside steps: give each branch its own names`,
        )
      }
      if (other.kind === 'wait' && other.raced && other.consumers && other.turn < this.turn) {
        const problem = `a function that has lost a race still waits for the ${title}, and takes the next value: use waitAny, or abort that wait with its option signal`
        if (!this.branches.hasGroups) throw new StepError(problem)
        this.warn(problem) // only a warning, because the other wait may belong to another branch
      }
    }
    this.#latest.set(title, operation)
    operation.turn = this.turn
    operation.inLoser = Boolean(this.#lastOutcome?.inLoser) && this.branches.hasLosers
    if (operation.abortSignal) this.#abortSignals.add(operation.abortSignal)
    operation.abortSignal?.addEventListener('abort', this.#onAbort)
    this.begun++
    this.lastBegun = operation
    this.#move(operation, 'running')
  }

  /** @template T @param {Operation} operation @param {(operation: Operation) => Promise<T>} attempt */
  async #untilEnded(operation, attempt) {
    while (!operation.error && !operation.abortKey) {
      try {
        return await attempt(operation)
      } catch (e) {
        if (e instanceof StepFailed || e instanceof WaitTimeout) return void (operation.error = e)
        if (!(e instanceof Suspended)) throw e
      }
      this.#leaveQueue(operation)
      this.#nextPoll = 0
      await this.#park(operation, 'open')
    }
  }

  /** @param {Operation} operation */
  #position(operation) {
    return this.#history.positions.get(operation.key) ?? Infinity
  }

  /** @param {Operation} operation */
  #insertRecorded(operation) {
    const position = this.#position(operation)
    const before = this.#recorded.findIndex((other) => this.#position(other) <= position)
    this.#recorded.splice(before < 0 ? this.#recorded.length : before, 0, operation)
  }

  /**
   * Called just before the request that records the outcome of a step.
   * @param {Operation} operation
   * @param {boolean} failed
   */
  joinQueue(operation, failed) {
    this.#queue.add(operation)
    if (failed) this.#failures.add(operation)
  }

  /** @param {Operation} operation */
  #leaveQueue(operation) {
    this.#queue.delete(operation)
    this.#failures.delete(operation)
  }

  /** @param {Operation} operation @param {string} state @returns {Promise<void>} */
  #park(operation, state) {
    this.#move(operation, state)
    this.#checkLost(operation)
    return new Promise((wake, reject) => Object.assign(operation, { wake, reject }))
  }

  /** @param {Operation} operation */
  #wake(operation) {
    this.#move(operation, 'running')
    operation.wake()
  }

  /** @param {Operation} operation @param {string} state */
  #move(operation, state) {
    this.states[operation.state]?.delete(operation)
    this.states[state]?.add(operation)
    operation.state = state
    if (['', 'lost', 'abandoned'].includes(state)) this.pending.delete(operation)
    else this.pending.add(operation)
    this.notify()
  }

  /** @param {Operation} operation @param {string} state */
  #withdraw(operation, state) {
    this.#move(operation, state)
    this.#withdrawn.add(operation.key)
    this.#nextPoll = 0
  }

  /** @param {Operation} operation */
  onAwait(operation) {
    operation.consumers++
    this.#unread.delete(operation)
    this.skippedCallbacks.delete(operation)
    if (operation.state === 'abandoned') this.#refuseAbandoned()
    if (operation.state === 'lost') {
      this.#withdrawn.delete(operation.key)
      this.#move(operation, 'held')
    }
    this.notify()
  }

  /**
   * Called when an operation has lost a race.
   * @param {Operation} operation @param {Promise<unknown>} [callback] the result of its `then` or `catch` callback
   */
  onLost(operation, callback) {
    operation.raced = true
    operation.consumers--
    this.#checkLost(operation)
    if (!callback) return
    this.#lostCallbacks.push(operation)
    // The stored steps may have a signal for this loser. It is unread if the callback only converts it.
    const onResult = (/** @type {unknown} */ result) => {
      const hasTaken = operation.isLoser && !operation.error && this.#lastOutcome === operation
      if (hasTaken && result !== undefined) this.#unread.add(operation)
    }
    callback.then(onResult, onResult)
  }

  /** @param {Operation} operation */
  #checkLost(operation) {
    if (operation.isLosingWait && isParked(operation)) this.#withdraw(operation, 'lost')
  }

  #onAbort = (/** @type {any} */ event) => {
    const endsRun = event.target.reason instanceof Cancelled // the instance then records nothing
    if (!this.inOrder && !endsRun && [...this.pending].some(({ isAborted }) => isAborted)) {
      this.warn(
        "a timer or other work outside steps has aborted a signal, and may not do so in the next run: use the step's option timeout, or abort after current().sleep",
      )
    }
    this.notify()
  }

  /** A signal may outlive the run. */
  removeListeners() {
    for (const signal of this.#abortSignals) signal.removeEventListener('abort', this.#onAbort)
  }

  #refuseAbandoned() {
    this.refuse(
      new StepError(
        'the task awaits a branch that Promise.all has stopped after the failure of another: use Promise.allSettled instead',
      ),
    )
  }

  /** Does the next thing, or waits for a change. Resolves to whether the run continues. */
  async takeTurn() {
    await settle()
    this.#warnOfLosingStep()
    this.#noteSkippedCallbacks()
    this.#lastOutcome = undefined
    this.inOrder = false
    this.turn++
    this.#changed = false
    this.#noteHiddenBranches()
    if (this.#handOverNext() || (await this.#startNext())) return true
    const idle = this.states.running.size ? Infinity : await this.#whenIdle()
    if (this.#changed || idle === 0) return true
    if (idle === undefined) return false
    // The task gets all other outcomes first, because a wait may then have lost a race, and must not have taken a
    // signal.
    const mayPoll = !this.#queue.size && !this.isEnding && this.#hasCaughtUp()
    await this.#sleep(Math.min(idle, mayPoll ? this.#nextPoll - performance.now() : Infinity))
    return true
  }

  #warnOfLosingStep() {
    const step = this.lastBegun
    if (step?.turn !== this.turn || step.kind !== 'step' || step.state !== 'held' || step.abortSignal) return
    // If the task has awaited the loser again, fewer operations than branches are in progress.
    if (this.#lastOutcome?.isLoser || (step.inLoser && this.branches.hasLosers && this.allWait())) {
      this.warn(
        `${step.title} starts in a branch that has lost a race: to stop that branch, pass an AbortSignal to its steps and waits in the option signal`,
      )
    }
  }

  #noteSkippedCallbacks() {
    for (const wait of this.#lostCallbacks.splice(0)) {
      if (wait.isLoser && !wait.isAborted && !this.isEnding) this.skippedCallbacks.add(wait)
    }
  }

  #noteHiddenBranches() {
    if (this.#hasHiddenBranches || this.branches.hasGroups || this.pending.size < 2) return
    this.#hasHiddenBranches = this.awaited().length > this.branches.count()
    if (this.#hasHiddenBranches) this.stopped.add(HIDDEN_BRANCHES)
  }

  /** @param {number} ms */
  async #sleep(ms) {
    let timer
    await new Promise((resolve) => {
      this.#interruptSleep = () => resolve(undefined)
      if (ms < Infinity) timer = setTimeout(resolve, Math.max(1, Math.ceil(ms)))
    })
    clearTimeout(timer)
  }

  #hasCaughtUp() {
    return this.isEnding || (this.#history.expected() === undefined && !this.#recorded.length)
  }

  #passStoppedStep() {
    const key = this.#history.expected()
    if (!key?.startsWith(`step:${STOPPED_STEP}#`)) return false
    this.#history.passed.add(key)
    return true
  }

  #handOverNext() {
    this.#history.expected()
    // While a branch is failing, a stopped step marks when the failure was reported.
    if (!this.branches.failing.size && this.#passStoppedStep()) return true
    const recorded = this.#recorded.at(-1)
    const [operation] = recorded ? [recorded] : this.#queue
    const isDue = recorded ? this.#position(recorded) <= this.#history.cursor || this.isEnding : this.#hasCaughtUp()
    if (operation?.state !== 'ready' || !isDue) return false
    this.#handOver(operation)
    return true
  }

  /** @param {Operation} operation */
  #handOver(operation, movesCursor = true) {
    const i = this.#recorded.lastIndexOf(operation)
    if (i >= 0) this.#recorded.splice(i, 1)
    if (i >= 0 && movesCursor) this.#history.cursor = this.#position(operation)
    this.#history.passed.add(operation.key)
    this.#lastOutcome = operation
    if (!this.outcome) this.#outcomeTurn = this.turn
    this.mayAbandon ||= operation.isLosingWait // its callback may begin a branch
    this.inOrder = true
    this.#wake(operation)
  }

  /** No step starts while a failure has not reached the task yet, or in a Promise.all that has failed. */
  #startable() {
    if (this.stop || this.#failures.size) return []
    const holdsSteps = this.branches.failedGroup()?.mustEnd === false
    return [...this.states.held].filter(({ kind, isAborted }) => !isAborted && (kind !== 'step' || !holdsSteps))
  }

  /** Asks which waits are over, and starts the new operations. */
  async #startNext() {
    if (!this.#hasCaughtUp()) return false
    const aborted = this.#aborted()
    if ((await this.#recordAbort(aborted.find(isParked))) || (await this.#requeueSignal())) return true
    // A poll could give a signal to an aborted wait that is not withdrawn yet.
    if (aborted.some((o) => o.kind === 'wait' && (o.state === 'running' || isParked(o)))) return false
    let polls = !this.isEnding && performance.now() >= this.#nextPoll
    if (polls && this.#queue.size) return false // new steps could keep the queue from ever being empty
    const held = this.#startable()
    if (!polls && !held.length) return false
    if (this.stopped.unsaved.length && (held.length || this.states.open.size)) {
      // Save stopped branches only if the task continues. If it is about to fail, its retry may stop none.
      await this.stopped.save()
      return true
    }
    polls &&= held.every(({ kind }) => kind === 'step') // a new wait may have ended before the others
    if (polls) await this.#poll()
    for (const operation of this.#startable()) this.#wake(operation)
    return this.#changed
  }

  #aborted() {
    if (!this.#abortSignals.size || this.isEnding) return []
    const { held, running, open } = this.states
    return [...open, ...running, ...held].filter(({ isAborted }) => isAborted)
  }

  /** Makes the abort the outcome of an operation. Resolves to whether there was one. @param {Operation} [operation] */
  async #recordAbort(operation) {
    if (!operation) return false
    this.#withdraw(operation, 'running')
    operation.error = new AbortError(operation)
    try {
      await this.stopped.save() // earlier entries have a position of their own
      this.stopped.unsaved.push(operation.label, `aborted ${operation.label}`)
      await this.stopped.save(() => this.joinQueue(operation, true))
      operation.wake()
    } catch (e) {
      operation.reject(e)
    }
    return true
  }

  /** Puts back an unread signal that the stored steps have for a loser. Resolves to whether there was one. */
  async #requeueSignal() {
    // After a return, the next job of a chain gets the unread signals.
    const isWanted = (/** @type {string} */ name) =>
      this.hasReturned || [...this.pending].some((o) => o.kind === 'restart' || o.signals.includes(name))
    const loser = [...this.#unread].find(({ signals }) => signals.some(isWanted))
    if (!loser || this.stop) return false
    this.#unread.delete(loser)
    await this.#request('requeue', loser.name)
    return true
  }

  async #poll() {
    const withdrawn = JSON.stringify([...this.#withdrawn])
    this.#withdrawn.clear()
    this.#nextPoll = Infinity
    /** @type {{ended: string[], next_ms: number}} */
    const response = JSON.parse(await this.#request('poll', '', 0, withdrawn))
    if (this.states.open.size) this.#nextPoll = Math.min(this.#nextPoll, performance.now() + response.next_ms)
    if (!response.ended.length) return
    this.#nextPoll = 0
    this.notify()
    await settle() // a wait may not have got the response to its own request yet
    const waits = new Map([...this.states.open].map((operation) => [operation.key, operation]))
    const ended = response.ended.flatMap((key) => waits.get(key) ?? [])
    this.#queue = new Set([...ended.filter(({ kind }) => kind !== 'step'), ...this.#queue])
    for (const operation of ended) {
      if (operation.kind === 'step') this.#move(operation, 'held')
      else this.#wake(operation)
    }
  }

  awaited() {
    return [...this.pending].filter(({ consumers }) => consumers > 0)
  }

  /**
   * Leaves out the background waits of a task that uses aborts. In the stored steps of any other task, no branch has
   * been stopped beside such a wait.
   * @param {Operation[]} operations
   */
  withoutDeadlines(operations) {
    return this.#abortSignals.size ? operations.filter(({ inBackground }) => !inBackground) : operations
  }

  losers() {
    return this.mayAbandon ? [...this.pending].filter(({ isLoser }) => isLoser).length : 0
  }

  allWait() {
    return this.awaited().filter(({ inBackground }) => !inBackground).length >= this.branches.count()
  }

  /**
   * Called while no step is running. Resolves to the milliseconds until the next turn, or to undefined to end the run.
   */
  async #whenIdle() {
    await nextTurn() // the task may continue from a step that has just ended
    if (this.#changed) return 0
    if (this.outcome || this.#refused || (this.stop && this.pending.size)) return undefined
    if (!this.pending.size) return Infinity
    const caughtUp = this.#hasCaughtUp()
    const expectsOutcome =
      !this.#hasLeftOrder && (!this.allWait() || (this.#hasHiddenBranches && !this.branches.hasGroups))
    if (caughtUp ? !this.allWait() : expectsOutcome) {
      if (!this.allWait() && this.pending.size === this.states.stopped.size + this.losers()) return Infinity
      const left = this.#active + this.#grace() - performance.now()
      if (left > 0) return left
      this.#hasLeftOrder = !caughtUp
    }
    if (this.#stopBranches() || this.#passStoppedStep()) return 0
    if (caughtUp) return this.#untilRetry()
    this.#leaveOrder()
    return 0
  }

  #grace() {
    const awaited = this.awaited()
    const hasDeadline = awaited.some(({ kind, abortSignal }) => kind === 'sleep' && abortSignal)
    return hasDeadline && awaited.every(({ inBackground }) => inBackground) ? GRACE_BESIDE_DEADLINE : GRACE
  }

  /** Resolves to the milliseconds until a step is retried in this run, if one is. */
  async #untilRetry() {
    const hasBackoff = [...this.states.open].some(({ kind }) => kind === 'step')
    const ms = hasBackoff && (await this.#request('idle', ''))
    if (!ms) return undefined
    this.#nextPoll = Math.min(this.#nextPoll, performance.now() + Number(ms))
    return Number(ms)
  }

  /**
   * After a failure, stops the other branches for good and reports it. If the waits may belong to other code too, it
   * lets the branches run to their end instead. Returns whether it has done either.
   */
  #stopBranches() {
    const group = this.branches.failedGroup()
    if (!group) return false
    const awaited = this.awaited()
    const waits = awaited.length > group.pending.size ? this.withoutDeadlines(awaited) : awaited
    const wasStopped = waits.every(({ label }) => this.#history.hasReached(this.stopped.recorded.get(label) ?? ''))
    if (!wasStopped && !this.#hasCaughtUp()) return false
    if (group.pending.size !== waits.length || (group.mustEnd && !waits.every(({ state }) => state === 'stopped'))) {
      if (!this.#hasCaughtUp() || !this.states.held.size) return false
      this.branches.letEnd()
      return true
    }
    // The members of a gather must not run after the task has handled the failure.
    if (waits.some(({ kind }) => kind === 'gather')) return false
    for (const operation of new Set([...waits, ...(this.#hasCaughtUp() ? this.states.held : [])])) {
      this.stopped.add(operation.label)
      this.#withdraw(operation, 'abandoned')
    }
    for (const i of group.pending) watchAwait(group.branches[i], () => this.#refuseAbandoned())
    this.inOrder = true
    group.report()
    return true
  }

  /**
   * The task has not reached the next recorded outcome. Steps that were added to its code come first, and may lead
   * there.
   */
  #leaveOrder() {
    const recorded = this.#recorded.at(-1)
    const renamed = [...this.states.held].find((held) => held.kind === 'wait' && this.#history.adopt(held))
    const added = [...this.states.ready].find(
      (ready) => this.#queue.has(ready) || this.stopped.recorded.has(`added ${ready.label}`),
    )
    const steps = this.#startable().filter(({ kind }) => kind === 'step')
    if (renamed) {
      this.#wake(renamed)
    } else if (!recorded) {
      this.#history.cursor = this.#history.order.length
    } else if (added) {
      this.stopped.add(`added ${added.label}`)
      this.#handOver(added, false)
    } else if (steps.length) {
      for (const step of steps) this.#wake(step)
    } else {
      this.#handOver(recorded)
    }
  }
}

/** Whether an operation has no outcome, and nothing in progress. @param {Operation} operation */
function isParked({ state }) {
  return state === 'held' || state === 'open'
}

/** Resolves when all promise callbacks have run, before any timer or I/O. */
async function settle() {
  await new Promise((resolve) => nextTick(resolve))
  await new Promise((resolve) => nextTick(resolve))
}

module.exports = { GRACE, Scheduler }
