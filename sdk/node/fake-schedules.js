'use strict'
// The schedules of the fake. Only an instance computes their times, so a test triggers their jobs itself.
const { randomUUID } = require('node:crypto')
const { decode, stringify } = require('./worker/encoding')

/** @typedef {import('./status').JobRecord} JobRecord */

const NAME = /^\w[\w.:/-]{0,199}$/ // calendar.NamePattern
const MAX_ARGUMENTS = 16 << 10 // fleet.MaxArguments

class Schedules {
  /** @type {Map<string, JobRecord>} */ #definitions = new Map() // by name

  /** Answers magne.schedule. @param {JobRecord} request */
  change({ name, definition }) {
    const mistake = nameMistake(name) || (definition && definitionMistake(definition))
    if (mistake) throw new RangeError(`schedule ${JSON.stringify(name)}: ${mistake}`)
    if (!definition) {
      this.#definitions.delete(name)
      return {}
    }
    this.#definitions.set(name, definition)
    return { schedule: this.#shown(name) }
  }

  /** Answers magne.schedules. @param {JobRecord} request */
  page({ prefix }) {
    const names = [...this.#definitions.keys()].filter((name) => name.startsWith(prefix))
    return { schedules: names.sort().map((name) => this.#shown(name)) }
  }

  /** Returns the job of a run that is triggered now. @param {string} name */
  job(name) {
    const definition = this.#definitions.get(name)
    if (!definition) throw new RangeError(`there is no schedule ${JSON.stringify(name)}: create it with schedule`)
    const { queue, task, args, priority, expires, headers } = decode(stringify(definition))
    const id = `${name}/${new Date().toISOString().slice(0, 19)}Z/${randomUUID().slice(0, 8)}`
    return {
      queue,
      task,
      id,
      args,
      ...(priority && { priority }),
      ...(expires && { expires }),
      ...(headers && { headers }),
    }
  }

  /** @param {string} name */
  #shown(name) {
    const definition = this.#definitions.get(name)
    return { ...definition, name, state: definition?.enabled ? 'active' : 'disabled', every_seconds: definition?.every }
  }
}

/** @param {string} name */
function nameMistake(name) {
  if (!NAME.test(name)) return 'name: use letters, digits and _.:/-, at most 200'
  if (`${name}/`.startsWith('schedule/')) {
    return 'name: the ids that begin with schedule/ belong to the schedules of workers and of magne.yaml'
  }
  return ''
}

/** @param {JobRecord} definition */
function definitionMistake({ cron, every, timezone, jitter, missed, args }) {
  if (!cron && !every) return 'say when, with cron or with every'
  if (cron && !cron.startsWith('@') && cron.trim().split(/\s+/).length !== 5) {
    return `cron: ${JSON.stringify(cron)} is not five fields`
  }
  if (every < 0 || jitter < 0) return 'every and jitter cannot be negative'
  if (every && timezone) return 'timezone: every does not use a time zone: for a time of day use cron'
  if (every && jitter > every) return 'jitter: it is more than the time between two runs'
  if (missed && missed !== 'once' && missed !== 'skip') return 'missed: want once or skip'
  if (Buffer.byteLength(stringify(args)) > MAX_ARGUMENTS) {
    return `its arguments may have ${MAX_ARGUMENTS} bytes: pass a reference to the data instead`
  }
  return ''
}

module.exports = { Schedules }
