'use strict'
// What the fake keeps for the jobs of durable tasks. It decides as an instance does, by a clock of its own.
const { StepError, internal } = require('./magne-worker')
const { hasEnded } = require('./status')

const SUSPENDED = { kind: 'suspended', msg: 'the job is suspended until its wait is over' }
const STOPPED = `step:${internal.STOPPED_STEP}`
const DEFAULT_RETRY = { max_attempts: 5, initial: 1, factor: 2, max: 30, max_snoozes: 100 } // that of a pool

/** The state that all jobs of a fake share. */
class Timeline {
  now = 0
  /** @type {{id: string, name: string, value: unknown, key?: string, expires: number, taken?: boolean}[]} */ signals = []

  /** @param {string[]} steps @param {Map<string, Record<string, any>>} records */
  constructor(steps, records) {
    this.steps = steps
    this.records = records
  }

  /** @param {string} id @param {string} name @param {unknown} value @param {{key?: string, expires?: number}} options */
  signal(id, name, value, { key, expires = Infinity }) {
    if (key && this.signals.some((s) => s.id === id && s.name === name && s.key === key)) return
    this.signals.push({ id, name, value, key, expires: this.now + expires })
  }

  /** @param {string} id @param {string} next */
  continueChain(id, next) {
    for (const signal of this.signals) if (signal.id === id) signal.id = next
  }
}

/** One job. Its maps are indexed by the kind of request, a colon and the name. */
class DurableJob {
  /** @type {Set<string>} */ sent = new Set() // the ids of its child jobs
  /** @type {Map<string, {kind: string, name: string}[]>} */ waits = new Map() // those of the last run, as in a status
  /** @type {Record<string, any>} */ #start = { durable: true, round: 0, values: {}, failures: {} }
  /** @type {Map<string, number>} */ #due = new Map()
  /** @type {Map<string, number>} */ #attempts = new Map()
  /** @type {Map<string, string[]>} */ #members = new Map()
  #id
  #retry
  #timeline
  #sendMember

  /** @param {string} id @param {object | undefined} retry @param {Timeline} timeline @param {(job: any) => Promise<void>} sendMember */
  constructor(id, retry, timeline, sendMember) {
    this.#id = id
    this.#retry = retry
    this.#timeline = timeline
    this.#sendMember = sendMember
  }

  /** Returns when the job continues, unless a signal arrives or a member ends before. */
  wakesAt() {
    const { now } = this.#timeline
    const times = [...this.waits.keys()].map((key) => {
      const over = this.#findSignal(key) || this.#members.has(key) && !this.unfinished(this.#members.get(key)).length
      return over ? now : this.#due.get(key) ?? now
    })
    return times.length ? Math.min(...times) : now
  }

  /** Returns the members that have not ended. */
  unfinished(ids = [...this.#members.values()].flat()) {
    return ids.filter((id) => !hasEnded(this.#timeline.records.get(id) ?? { state: 'unknown' }))
  }

  results() {
    const steps = Object.entries(this.#start.values).filter(([key]) => key.startsWith('step:') && !key.startsWith(STOPPED))
    return Object.fromEntries(steps.map(([key, v]) => [key.slice(5), v]))
  }

  /** @param {{kind: string, name: string, timeout_ms: number, msg: string}} frame @param {string} body */
  async answer({ kind, name, timeout_ms: ms, msg }, body) {
    const key = `${kind}:${name}`
    const value = body ? JSON.parse(body) : undefined
    const names = kind === 'wait' ? value : ['step', 'sleep', 'gather'].includes(kind) ? [name.replace(/(.)#\d+$/, '$1')] : []
    if (ms > 1000 * internal.LONGEST || names.some((/** @type {string} */ n) => !n || Buffer.byteLength(n) > 100)) {
      throw new StepError(`${kind} "${name}": a name has 1 to 100 bytes, and a job can wait for at most 366 days at a time`)
    }
    switch (kind) {
      case 'start':
        this.waits.clear()
        return ok(this.#start)
      case 'restart':
        this.#start = { durable: true, round: this.#start.round + 1, values: {}, failures: {}, arguments: value }
        for (const map of [this.waits, this.#due, this.#attempts, this.#members]) map.clear()
        return ok()
      case 'step':
        return this.#due.has(key) && this.#isOpen(key, 0, 'retry', [name]) ? SUSPENDED : ok()
      case 'record':
        return this.#end(`step:${name}`, `step ${name}`, value)
      case 'failed':
        return this.#failed(name, value, msg, ms / 1000)
      case 'sleep':
        return this.#isOpen(key, ms / 1000, 'sleep', [name]) ? SUSPENDED : this.#end(key, `sleep ${name}`, null)
      case 'wait':
        return this.#wait(key, value, ms / 1000)
      case 'gather':
        return this.#gather(name, value, ms / 1000)
    }
    return ok()
  }

  /**
   * Notes a wait unless it is over. A new one suspends the job whatever its timeout is.
   * @param {string} key @param {number} timeout @param {string} kind @param {string[]} names
   */
  #isOpen(key, timeout, kind, names) {
    const due = this.#due.get(key)
    if (due === undefined) this.#due.set(key, this.#timeline.now + timeout)
    else if (due <= this.#timeline.now) return false
    this.waits.set(key, names.map((name) => ({ kind, name })))
    return true
  }

  /** @param {string} key @param {string} shown @param {unknown} value */
  #end(key, shown, value) {
    this.#start.values[key] = value
    if (!key.startsWith(STOPPED)) this.#timeline.steps.push(shown)
    return ok(value)
  }

  /** @param {string} name @param {any} attempt @param {string} message @param {number} after */
  #failed(name, { kind, bases, permanent, snooze, retry }, message, after) {
    const policy = { ...DEFAULT_RETRY, ...JSON.parse(JSON.stringify(this.#retry ?? {})), ...retry }
    const n = (this.#attempts.get(`${snooze}:${name}`) ?? 0) + 1
    this.#attempts.set(`${snooze}:${name}`, n)
    const listed = (/** @type {string[]} */ patterns) => patterns.some((pattern) => matches(pattern, kind) || bases.split(' ').includes(pattern))
    const retried = !permanent && !listed(policy.discard_on ?? []) && listed(policy.retry_on ?? ['*'])
    if (snooze ? n <= policy.max_snoozes : retried && n < policy.max_attempts) {
      this.#due.delete(`step:${name}`)
      this.#isOpen(`step:${name}`, after || Math.min(policy.initial * policy.factor ** (n - 1), Math.max(policy.max, policy.initial)), 'retry', [name])
      return SUSPENDED
    }
    this.#timeline.steps.push(`failure ${name}`)
    return ok(this.#start.failures[name] = { kind, message })
  }

  /** @param {string} key */
  #findSignal(key) {
    const names = key.match(/^wait:(.*)#\d+$/)?.[1].split('|') ?? []
    return this.#timeline.signals.find((s) => s.id === this.#id && !s.taken && names.includes(s.name) && s.expires >= this.#timeline.now)
  }

  /** @param {string} key @param {string[]} names @param {number} timeout */
  #wait(key, names, timeout) {
    const signal = this.#findSignal(key)
    // Even with a signal, a new wait suspends the job, which reveals code that wrongly runs again.
    if ((!this.#due.has(key) || !signal) && this.#isOpen(key, timeout, 'signal', names)) return SUSPENDED
    if (signal) signal.taken = true
    return this.#end(key, `signal ${names.join('|')}`, { name: signal?.name, value: signal?.value })
  }

  /** @param {string} name @param {any[]} jobs @param {number} timeout */
  async #gather(name, jobs, timeout) {
    const key = `gather:${name}`
    if (key in this.#start.values) return ok(this.#start.values[key])
    if (jobs.length > 1000 || jobs.some(({ id }) => id) || jobs.length !== (this.#members.get(key) ?? jobs).length) {
      throw new StepError(`gather "${name}": it can have 1000 members without ids of their own, and as many in every run`)
    }
    const ids = jobs.map((_, i) => internal.sentID(`${this.#id}/${name}${this.#start.round ? `@${this.#start.round}` : ''}`, i + 1))
    if (!this.#members.has(key)) {
      this.#members.set(key, ids)
      for (const [i, job] of jobs.entries()) await this.#sendMember({ ...job, id: ids[i] })
    }
    const left = this.unfinished(ids)
    if ((!this.#due.has(key) || left.length) && this.#isOpen(key, timeout, 'gather', [name])) return SUSPENDED
    return this.#end(key, `gather ${name}`, ids.map((id) => ({ id, ...left.includes(id) ? { state: 'unknown' } : this.#timeline.records.get(id) })))
  }
}

/** @param {string} pattern may contain * and ? @param {string} kind */
function matches(pattern, kind) {
  return new RegExp(`^${pattern.replace(/[^\w*?]/g, '\\$&').replaceAll('?', '.').replaceAll('*', '.*')}$`).test(kind)
}

/** @param {unknown} [value] */
function ok(value) {
  return { kind: 'ok', value: JSON.stringify(value) ?? '' }
}

module.exports = { DurableJob, Timeline }
