'use strict'
// The errors that a task throws or receives.
const { shared } = require('./constants')
const { only } = require('./options')
const { retryAfter } = require('./retry-after')

/**
 * Throw it to run the task again after some seconds; 0 uses the pool's backoff. It uses up no attempt, and
 * retry.max_snoozes limits how often.
 */
const Retry = shared(
  'Retry',
  class Retry extends Error {
    /** @param {string} [message] @param {{after?: number, cause?: unknown}} [options] after: seconds */
    constructor(message = '', options = {}) {
      super(message, options)
      this.name = 'Retry'
      const { after = 0 } = only(options, ['after', 'cause'])
      this.after = after
      if (typeof message === 'number' && !after) warnOfDelayAsMessage()
    }
  },
)

let warnedOfDelayAsMessage = false

function warnOfDelayAsMessage() {
  if (warnedOfDelayAsMessage) return
  warnedOfDelayAsMessage = true
  process.emitWarning(
    "the first argument of Retry is a message, so the backoff applies: for a delay, write new Retry('why', { after: SECONDS })",
    'MagneActorsWarning',
  )
}

/**
 * Like Retry, and no other job with the same limit and key starts during that time, on any instance. The others wait
 * for at most an hour. Unless the task has maxRunning or rateLimit, or its pool a throttle, this is only a Retry.
 */
const RateLimited = shared(
  'RateLimited',
  class RateLimited extends Retry {
    /**
     * @param {string} [message]
     * @param {{after?: number | string | Date | null, cause?: unknown}} [options] after: seconds, a time, or a
     *   Retry-After header
     */
    constructor(message = '', options = {}) {
      if (typeof message === 'number' && options?.after === undefined) {
        throw new TypeError("the first argument is a message: write new RateLimited('why', { after: SECONDS })")
      }
      super(`${message}`, { ...only(options, ['after', 'cause']), after: retryAfter(options.after) })
      this.name = 'RateLimited'
    }
  },
)

/** The task failed and trying again would not help: put it into the dead-letter queue. */
const Discard = shared(
  'Discard',
  class Discard extends Error {
    /** @param {string} [message] @param {{cause?: unknown}} [options] */
    constructor(message = '', options) {
      super(message, options)
      this.name = 'Discard'
    }
  },
)

/** The abort reason of a cancelled task's signal: timeout, revoked or shutdown. */
const Cancelled = shared(
  'Cancelled',
  class Cancelled extends Error {
    /** @param {string} reason */
    constructor(reason) {
      super(reason)
      this.name = 'Cancelled'
      this.reason = reason
    }
  },
)

/** Ends a task whose job has to wait. The task runs again, from its first line, when the wait is over. */
const Suspended = shared(
  'Suspended',
  class Suspended extends Retry {
    name = 'Suspended'
  },
)

/** Thrown by waitFor if no signal has arrived in time. */
const WaitTimeout = shared(
  'WaitTimeout',
  class WaitTimeout extends Error {
    name = 'WaitTimeout'
    isRecorded = false // by a durable job, which gets it in every attempt
  },
)

/** The task uses steps wrongly, so its job becomes a dead letter. */
const StepError = shared(
  'StepError',
  class StepError extends Discard {
    name = 'StepError'
  },
)

/**
 * Thrown in a durable task by a step that has failed for good, in this run and in all later ones. Its name is that of
 * the step's error.
 */
const StepFailed = shared(
  'StepFailed',
  class StepFailed extends Discard {
    kind = ''
    step = ''
  },
)

/** Thrown by a step or a wait that its signal has aborted. The abort is recorded, so a retry would not help. */
class AbortError extends Discard {
  name = 'AbortError'

  /** @param {{title: string, abortSignal?: AbortSignal}} operation */
  constructor({ title, abortSignal }) {
    super(`${title} was aborted`)
    this.cause = abortSignal?.reason
  }
}

/** Whether a retry would not help. @param {any} e */
function isPermanent(e) {
  return e instanceof Discard || (e instanceof WaitTimeout && e.isRecorded)
}

module.exports = {
  AbortError,
  Cancelled,
  Discard,
  RateLimited,
  Retry,
  StepError,
  StepFailed,
  Suspended,
  WaitTimeout,
  isPermanent,
}
