'use strict'
// What the earlier runs of a durable job have recorded, and how far this run has repeated it.

/** The nth use of a name in a run. */
class Operation {
  state = ''
  turn = 0 // the scheduler's turn in which it began
  consumers = 0 // how many callers wait for it
  inBackground = false // it is a wait with a `then` callback, and nothing awaits the result
  raced = false // it has been part of a race that is over
  inLoser = false // it belongs to a function that has lost a race
  /** @type {AbortSignal | undefined} */ abortSignal
  abortKey = '' // of the step in which an earlier run has recorded its abort
  /** @type {unknown} */ error
  /** @type {() => void} */ wake = () => {}
  /** @type {(error: unknown) => void} */ reject = () => {}

  /** @param {string} kind that of its request @param {string} name @param {number} n @param {string[]} signals */
  constructor(kind, name, n, signals) {
    this.kind = kind
    this.signals = signals
    this.title = `${kind === 'wait' ? 'signal' : kind} "${name}"`
    this.label = occurrence(this.title, n) // its name in the record of stopped branches
    this.name = kind === 'wait' ? `${name}#${n}` : occurrence(name, n)
  }

  /** Whether it has lost a race, and nothing waits for it. */
  get isLoser() {
    return this.raced && !this.consumers
  }

  get isLosingWait() {
    return this.kind === 'wait' && this.isLoser
  }

  get key() {
    return this.abortKey || `${this.kind}:${this.name}`
  }

  get isWait() {
    return this.kind === 'wait' || this.kind === 'sleep'
  }

  get isAborted() {
    return Boolean(this.abortSignal?.aborted)
  }
}

/** @param {string} name @param {number} n */
function occurrence(name, n) {
  return n === 1 ? name : `${name}#${n}`
}

class History {
  cursor = 0 // the position of the outcome that the task should get next
  /** @type {Set<string>} */ passed = new Set()
  /** @type {Map<string, number>} */ #uses = new Map()

  /** @param {any} start */
  constructor(start) {
    /** @type {Record<string, any>} */ this.values = start.values ?? {}
    /** @type {Record<string, {kind: string, message: string}>} */ this.failures = start.failures ?? {}
    /** @type {string[]} */ this.order = start.order ?? []
    this.open = new Set(start.open)
    this.positions = new Map(this.order.map((key, i) => [key, i]))
  }

  /** @param {string} counter */
  nextUse(counter) {
    return (this.#uses.get(counter) ?? 0) + 1
  }

  /** @param {string} counter */
  count(counter) {
    const n = this.nextUse(counter)
    this.#uses.set(counter, n)
    return n
  }

  /** Returns the key of the next recorded outcome, if one is left. @returns {string | undefined} */
  expected() {
    while (this.passed.has(this.order[this.cursor])) this.cursor++
    return this.order[this.cursor]
  }

  /** @param {string} key */
  hasReached(key) {
    return this.passed.has(key) || key === this.expected()
  }

  /**
   * Gives a wait whose list of signals has changed the outcome that it had under its earlier name.
   * @param {Operation} wait
   */
  adopt(wait) {
    if (this.open.has(wait.key)) return false
    for (const key of this.order) {
      const [, joined, n] = key.match(/^wait:(.*)#(\d+)$/) ?? []
      const isNext = Number(n) === this.nextUse(`wait:${joined}`)
      if (isNext && joined !== wait.signals.join('|') && accepts(wait.signals, joined.split('|'), this.values[key])) {
        wait.name = `${joined}#${this.count(`wait:${joined}`)}`
        return true
      }
    }
    return false
  }
}

/**
 * Whether a wait for signals could have had the outcome of a wait for the earlier ones.
 * @param {string[]} signals @param {string[]} earlier @param {{name?: string}} [outcome]
 */
function accepts(signals, earlier, outcome) {
  const isWanted = (/** @type {string} */ name) => signals.includes(name)
  if (!outcome) return earlier.every(isWanted) // it was too large for the start of the run
  return outcome.name ? isWanted(outcome.name) : earlier.some(isWanted)
}

module.exports = { History, Operation, occurrence }
