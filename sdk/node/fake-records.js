'use strict'
// The job records of the fake, with the lists and counts that an instance would make of them.
const { isDeepStrictEqual } = require('node:util')
const { stringify } = require('./worker/encoding')
const { delayOf } = require('./worker/options')

/** @typedef {import('./status').JobRecord} JobRecord */
/** @typedef {import('./job').Options & {id: string, task: string, args?: unknown[], then?: {task: string}[]}} Sent */

const CORRECTED =
  'a failed job with other arguments has recorded steps under its id: ' +
  'use another id to start from the beginning, or edit and replay its dead letter to keep those steps'

/**
 * Records by job id. It notes when each was last replaced.
 * @extends {Map<string, JobRecord>}
 */
class Records extends Map {
  #countdown = 1e12 // as text, later changes sort first
  /** @type {Map<string, {order: string, updated: Date}>} */ #changes = new Map()
  /** @type {Set<string>} */ #revised = new Set() // the ids that were sent with replace or unlessPending

  /** @param {string} id @param {JobRecord} record */
  set(id, record) {
    if (record.state !== 'waiting') delete record.due
    this.#changes.set(id, { order: String(--this.#countdown), updated: new Date() })
    return super.set(id, record)
  }

  /**
   * Records a job when it is sent. Of the existing records, only a failed or dropped one can change.
   * @param {Sent} job @param {boolean} hasStepsOrSignals
   */
  noteQueued(job, hasStepsOrSignals) {
    const earlier = this.get(job.id)
    const mayReset = !hasStepsOrSignals && !this.#revised.has(job.id)
    const isFree = !earlier || earlier.state === 'failed' || (earlier.state === 'dropped' && mayReset)
    if (isFree) this.set(job.id, waiting(job))
  }

  /**
   * Returns why an instance would refuse a job because of its id, or an empty string.
   * @param {Sent} job
   * @param {Sent} last the last job with that id in its queue
   * @param {string} step the id of that job's current step
   * @param {boolean} [hasSteps] that job has recorded steps and has not restarted
   */
  refusal(job, last, step, hasSteps) {
    const earlier = this.get(job.id)
    if (earlier?.cancel_requested && earlier.state !== 'done') {
      return 'its id has been cancelled: use another id, or replace that job'
    }
    if (!earlier || earlier.queue !== job.queue) return ''
    const isRepeat = isDeepStrictEqual(identityOf(job), identityOf(last))
    if (earlier.state === 'failed') return hasSteps && !isRepeat && earlier.task === job.task ? CORRECTED : ''
    if (!isRepeat) {
      return 'a job with another task or other arguments has its id: use another id, or replace that job'
    }
    const state = this.get(step)?.state
    if (step === job.id || !['failed', 'cancelled', 'dropped'].includes(state)) return ''
    return (
      `the chain with its id has ended in the step ${step}, whose state is ${state}: ` +
      "replay that step's dead letter, or use another id"
    )
  }

  /** Records a new job that was sent with replace or unlessPending. @param {Sent} job */
  noteRevised(job) {
    this.#revised.add(job.id)
    this.set(job.id, waiting(job))
  }

  /** Reports whether a send with unlessPending shares the job of this id. @param {string} id */
  isPending(id) {
    const record = this.get(id)
    if (!record?.task) return false // a signal creates a record without a job
    return ['waiting', 'running'].includes(record.state) && !record.cancel_requested
  }

  /** @param {string} queue */
  counts(queue) {
    const count = (/** @type {string} */ state) =>
      [...this.values()].filter((record) => record.queue === queue && record.state === state).length
    return { running: count('running'), waiting: count('waiting'), failed: count('failed') }
  }

  /** @param {Record<string, any>} filters @param {Map<string, unknown>} args by job id */
  page(filters, args) {
    const { id_prefix: prefix = '', grep = '', after = '', since = 0, limit } = filters
    /** @type {Map<string, JobRecord>} */
    const found = new Map() // by a position that sorts in the order of the list
    for (const [id, { order, updated }] of this.#changes) {
      const { result, ...record } = this.get(id) ?? {}
      const position = prefix ? id : order
      const same = ['state', 'queue', 'task'].every((name) => !filters[name] || filters[name] === record[name])
      const text = [args.get(id), result, record.error]
        .map((part) => stringify(part))
        .join('')
        .toLowerCase()
      if (same && position > after && id.startsWith(prefix) && updated >= since && text.includes(grep.toLowerCase())) {
        found.set(position, { ...record, id, updated, waits_for: undefined })
      }
    }
    const positions = [...found.keys()].sort().slice(0, limit)
    return {
      jobs: positions.map((position) => found.get(position)),
      next: found.size > limit ? positions.at(-1) : undefined,
    }
  }
}

/** @param {Sent} job */
function identityOf({ task, args, then = [] }) {
  return [task, args, then.map((step) => step.task)]
}

/** @param {Sent} job */
function waiting(job) {
  const delay = delayOf(job)
  const due = job.at ?? new Date(Date.now() + 1000 * delay)
  return { state: 'waiting', task: job.task, queue: job.queue, ...(delay > 0 && { due }) }
}

module.exports = { Records }
