'use strict'
// Schedules that an application creates at run time (docs/customers.md).
const { StoreUnavailable } = require('./status')
const { checkText } = require('./worker/options')

/** @typedef {import('./status').Ask} Ask */
/** @typedef {import('./status').JobRecord} JobRecord */

/** @param {import('./job').Options} options those of Jobs.options */
function refuseJobOptions(options) {
  for (const name of /** @type {const} */ (['id', 'delay', 'at', 'replace', 'unlessPending'])) {
    if (options[name]) {
      throw new RangeError(`a schedule chooses the ids and times of its jobs: remove the option ${name}`)
    }
  }
}

/**
 * The instance replies with a revision, and makes the change only for a request that names the current one. So a
 * request that arrives after its sender has given up cannot undo a later call.
 * @param {Ask} ask
 * @param {string} name
 * @param {{definition: object} | {delete: true}} change
 * @param {number} wait seconds
 */
async function changeSchedule(ask, name, change, wait) {
  checkText('name', name)
  const deadline = performance.now() + 1000 * wait
  for (let revision; ;) {
    const reply = await ask('magne.schedule', { ...change, name, ...(revision && { revision }) })
    if (!reply.revision) return reply.schedule && scheduleOf(reply.schedule)
    if (revision && performance.now() >= deadline) {
      throw new StoreUnavailable(
        `the schedule ${name} was not changed within ${wait} s, because other calls keep changing it: repeat the call`,
      )
    }
    revision = reply.revision
  }
}

/** @param {Ask} ask @param {string} prefix */
async function findSchedules(ask, prefix) {
  checkText('prefix', prefix)
  const found = []
  for (let after = ''; ;) {
    const page = await ask('magne.schedules', { prefix, after })
    for (const record of page.schedules) found.push(scheduleOf(record))
    if (!page.next) return found
    after = page.next
  }
}

/** @param {JobRecord} record */
function scheduleOf({ name, state, task, queue, cron, timezone, every_seconds: everySeconds, last, next, error }) {
  /** @type {JobRecord} */
  const schedule = { name, state, task, queue }
  if (cron) schedule.cron = cron
  if (timezone) schedule.timezone = timezone
  if (everySeconds) schedule.everySeconds = everySeconds
  if (last) schedule.last = new Date(last)
  if (next) schedule.next = new Date(next)
  if (error) schedule.error = error
  return schedule
}

module.exports = { changeSchedule, findSchedules, refuseJobOptions }
