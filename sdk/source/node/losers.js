'use strict'
// Decides when a wait that has lost a race may take a signal.
//
// A loser without a `then` callback takes none until it is awaited again, because nothing would see it. One with a
// callback stays open until a new wait for its signal begins. It pauses during the steps directly after the race, so
// that a loop around the race gets the signals in its next rounds, in their order.
/** @import { History, Operation } from './history' */

const PAUSE = 1000 // a step that begins this many milliseconds after a race reopens its losing waits

class Loser {
  lostAt = performance.now()
  isPaused = true
  hasUnusedResult = false // its callbacks have only converted the signal for the race, which is over
  /** @type {Operation | undefined} */ replacement

  /** @param {Operation} wait @param {boolean} hasCallback */
  constructor(wait, hasCallback) {
    this.wait = wait
    this.hasCallback = hasCallback
  }

  get staysOpen() {
    return this.hasCallback && !this.replacement
  }

  get takesSignal() {
    return this.staysOpen && !this.isPaused
  }
}

class LosingWaits {
  /** @type {Map<Operation, Loser>} */ #losers = new Map()
  #history

  /** @param {History} history */
  constructor(history) {
    this.#history = history
  }

  /** @param {Operation} wait @param {boolean} hasCallback */
  add(wait, hasCallback) {
    const loser = new Loser(wait, hasCallback && this.#history.requeues)
    this.#losers.set(wait, loser)
    return loser
  }

  /** @param {Operation} wait */
  delete(wait) {
    this.#losers.delete(wait)
  }

  get all() {
    return [...this.#losers.values()]
  }

  get paused() {
    return this.all.filter(({ staysOpen, isPaused, wait }) => staysOpen && isPaused && wait.state)
  }

  /** @param {Operation} operation */
  onBegin(operation) {
    for (const [wait, loser] of this.#losers) {
      const names = wait.state ? wait.signals : [wait.taken]
      if (names.some((name) => operation.signals.includes(name))) loser.replacement = operation
      // If the replacement has ended in an earlier run, that run has requeued the signal.
      const isFinished = !wait.state && (!wait.taken || this.#history.positions.has(loser.replacement?.key ?? ''))
      if (isFinished || (wait.state === 'lost' && !loser.staysOpen)) this.delete(wait)
    }
  }

  /**
   * Removes and returns a loser that has taken a signal for which the job waits again.
   * @param {Set<Operation>} pending
   * @param {boolean} isEnding whether the next round, or the next job of a chain, gets the unread signals now
   */
  takeReplaced(pending, isEnding) {
    for (const [wait, loser] of this.#losers) {
      if (wait.state || !wait.taken) continue
      loser.replacement ??= [...pending].find(({ signals }) => signals.includes(wait.taken))
      if (!loser.replacement && !isEnding) continue
      this.delete(wait)
      return loser
    }
    return undefined
  }
}

/** @param {Loser} loser */
function lateSignalWarning({ wait, hasUnusedResult }) {
  const effect = hasUnusedResult
    ? 'Nothing has used the result of its then callback, so the next wait gets that signal too'
    : 'Its then callback has consumed that signal, so the next wait does not get it'
  return `a wait that had lost a race has got the signal "${wait.taken}". ${effect}: use waitAny, or abort the loser with its option signal`
}

module.exports = { LosingWaits, PAUSE, lateSignalWarning }
