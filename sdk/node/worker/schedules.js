'use strict'
// Validates the options of a schedule, for Worker.schedule and for Jobs.schedule of the package.
const { argument, decode } = require('./encoding')
const { only, period } = require('./options')
const { checkInput } = require('./tasks')
/** @import { Definition } from './tasks' */

/**
 * @typedef {{cron?: string, timezone?: string, every?: number | string, args?: unknown[], name?: string,
 *   queue?: string, jitter?: number | string, missed?: 'once' | 'skip', expires?: number | string, priority?: number,
 *   headers?: Record<string, string>, enabled?: boolean}} ScheduleOptions
 */

const SCHEDULE_OPTIONS = [
  'cron',
  'timezone',
  'every',
  'args',
  'queue',
  'jitter',
  'missed',
  'expires',
  'priority',
  'headers',
  'enabled',
]

/**
 * Returns a schedule in the form that magne-actors reads.
 * @param {Definition} definition whose options are the defaults
 * @param {ScheduleOptions} options
 * @param {string[]} more names that options may have
 */
function scheduleJSON(definition, options, ...more) {
  const { name: task, options: defaults } = definition
  only(options, [...SCHEDULE_OPTIONS, ...more])
  const { cron, timezone, every, args = [], name, jitter = 0, missed, headers, enabled = true } = options
  const {
    queue = defaults.queue,
    priority = defaults.priority ?? 0,
    expires = defaults.expires && Math.ceil(defaults.expires),
  } = options
  if ((cron === undefined) === (every === undefined)) {
    throw new TypeError(`a schedule of ${task} needs either cron or every`)
  }
  if (every !== undefined && (period('every', every) ?? 0) < 1) {
    throw new RangeError(`every ${every}: want at least 1 second`)
  }
  if (cron !== undefined && typeof cron !== 'string') throw new TypeError("cron is a text such as '30 2 * * *'")
  if (!Array.isArray(args)) throw new TypeError('args is an array')
  if (!Number.isInteger(priority) || priority < 0 || priority > 255) {
    throw new RangeError('priority is a number from 0 to 255')
  }
  if (!Object.values(headers ?? {}).every((value) => typeof value === 'string')) {
    throw new TypeError('the values of headers are strings')
  }
  if (typeof enabled !== 'boolean') throw new TypeError('enabled is true or false')
  const json = `[${args.map(argument).join()}]`
  // An asynchronous schema fails too late to throw here. The worker checks the input again.
  checkInput(definition, decode(json), args[0])?.catch(() => {})
  return {
    task,
    cron,
    timezone,
    name,
    queue,
    missed,
    priority,
    headers,
    enabled,
    args: decode(json),
    every: period('every', every),
    jitter: period('jitter', jitter),
    expires: period('expires', expires),
  }
}

module.exports = { scheduleJSON }
