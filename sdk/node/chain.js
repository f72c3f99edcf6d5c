'use strict'
// Chains: jobs that run in sequence. A chain is sent as one message.
const { check, encode } = require('./job')
const { current, internal } = require('./magne-worker')

/** @typedef {import('./job').Options} Options */
/** @typedef {import('./job').Job} Job */

const STEPS = 64

/** Placeholder argument that is replaced by the previous step's result. */
const RESULT = Symbol('RESULT')

class Step {
  /** @param {{task: string, args: unknown[], into?: string}} fields @param {Options} given */
  constructor(fields, given) {
    this.fields = fields
    this.given = given
  }

  /** @param {Options} options */
  options(options) {
    return new Step(this.fields, { ...this.given, ...internal.known(options) })
  }
}

/**
 * Creates a step for Jobs.chain. The arguments are copied now; one of them may be RESULT.
 * @param {string} task
 * @param {...unknown} args
 */
function job(task, ...args) {
  internal.checkName(task)
  const at = args.indexOf(RESULT)
  if (at !== args.lastIndexOf(RESULT)) throw new RangeError(`task ${task}: RESULT may be one of its arguments, not several`)
  const copies = args.map((value, i) => i === at ? null : JSON.parse(internal.argument(value, i)))
  return new Step({ task, args: copies, into: at < 0 ? undefined : String(at) }, {})
}

/**
 * @param {Step[]} steps
 * @param {{options: Options, priorities: number, send: (job: Job) => Promise<string>, call: (job: Job) => Promise<any>}} jobs
 */
function chain(steps, { options, priorities, send, call }) {
  if (!steps.every((step) => step instanceof Step)) {
    throw new TypeError('the steps of a chain are made by job(task, ...), and each is an argument of its own')
  }
  if (!steps.length || steps.length > STEPS) throw new RangeError(`a chain of ${steps.length} steps: want 1 to ${STEPS}`)
  if (steps[0].fields.into) throw new RangeError('the first step cannot take RESULT: there is no step before it')
  const queue = options.queue || steps[0].given.queue
  const [first, ...later] = steps.map((step, i) => new Step(step.fields, { ...(i ? { queue } : options), ...step.given }))
  for (const step of [first, ...later]) check(step.given, priorities)
  const written = (/** @type {Step} */ step) => ({ ...step.fields, ...internal.written(step.given) })
  const made = () => encode(first.fields.task, first.fields.args, first.given, priorities, later.map(written))
  return {
    send: async () => send(made()),
    call: async () => call(made()),
    onSuccess: () => current().handOver({ ...written(first), then: later.map(written) }),
  }
}

module.exports = { RESULT, Step, chain, job }
