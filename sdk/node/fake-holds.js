'use strict'
// The held keys of the fake.
const { valueOf } = require('./fake-keys')
const { stringify } = require('./worker/encoding')

/** @typedef {import('./status').JobRecord} JobRecord */
/** @typedef {{task: string, key: string, end: number}} Hold its end is by the timeline's clock */

class Holds {
  /** @type {Map<string, Hold>} */ #holds = new Map() // by task and key
  #clock

  /** @param {{now: number}} clock */
  constructor(clock) {
    this.#clock = clock
  }

  /** Answers magne.hold. A key keeps its Hold, so that the jobs that wait for it see the change. @param {JobRecord} request */
  change({ task, key, seconds }) {
    const hold = this.#holds.get(`${task} ${key}`) ?? { task, key, end: 0 }
    hold.end = this.#clock.now + seconds
    this.#holds.set(`${task} ${key}`, hold)
    return {}
  }

  /** Answers magne.holds. @param {JobRecord} request */
  page(request) {
    const { now } = this.#clock
    const holds = [...this.#holds]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .filter(([, { task, end }]) => end > now && task === (request.task ?? task))
      .map(([, { task, key, end }]) => ({ task, key, until: Date.now() + 1000 * (end - now) }))
    return { holds }
  }

  /**
   * Returns the hold that keeps a job from starting at a time, if there is one.
   * @param {string | undefined} per the key of the task's limit
   * @param {Parameters<typeof valueOf>[1]} job
   * @param {number} at
   */
  holding(per, job, at) {
    const value = this.#holds.size ? valueOf(per, job) : null
    if (value === null) return undefined
    const hold = this.#holds.get(`${job.task} ${typeof value === 'string' ? value : stringify(value)}`)
    return hold && hold.end > Math.max(at, this.#clock.now) ? hold : undefined
  }
}

/** The jobs that one drain has set aside, because their keys are held. @template Job */
class HeldJobs {
  /** @type {Map<Hold, {job: Job, due: number}[]>} */ #entries = new Map()
  /** @type {Set<Job>} */ #jobs = new Set()
  #clock

  /** @param {{now: number}} clock */
  constructor(clock) {
    this.#clock = clock
  }

  /** @param {Hold} hold @param {{job: Job, due: number}} entry */
  add(hold, entry) {
    if (!this.#entries.has(hold)) this.#entries.set(hold, [])
    this.#entries.get(hold)?.push(entry)
    this.#jobs.add(entry.job)
  }

  /** @param {Job} job */
  has(job) {
    return this.#jobs.has(job)
  }

  /**
   * Moves the clock to the end of the first hold and returns its jobs, unless it ends after limit. With an infinite
   * limit, nothing else is left to run. Time then does not pass, so that a test sees the hold.
   * @param {number} limit
   */
  takeFreed(limit) {
    const [first] = [...this.#entries].sort(([a], [b]) => a.end - b.end)
    if (!first || first[0].end > Math.max(this.#clock.now, limit === Infinity ? 0 : limit)) return undefined
    const [hold, entries] = first
    this.#clock.now = Math.max(this.#clock.now, hold.end)
    this.#entries.delete(hold)
    for (const { job } of entries) this.#jobs.delete(job)
    return entries
  }
}

module.exports = { HeldJobs, Holds }
