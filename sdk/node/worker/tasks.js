'use strict'
// Task definitions and their schemas.
const util = require('node:util')
const { DEFINITION } = require('./constants')
const { checkOptions, isPlain, merge, only } = require('./options')
/** @import { Options } from './options' */

/**
 * A validator that implements Standard Schema (standardschema.dev), as zod and valibot do.
 * @typedef {{'~standard': {validate: (value: unknown) => Validated | Promise<Validated>}}} Schema
 * @typedef {{value?: unknown, issues?: readonly {message: string, path?: readonly any[]}[]}} Validated
 */

/** @typedef {{name: string, options: Options, input?: Schema, output?: Schema}} Definition */

/**
 * Defines a task for both senders and workers, without its code. input validates the task's single
 * argument, and output its result. The other options are defaults for its jobs.
 * @param {string} name
 * @param {{input?: Schema, output?: Schema, queue?: string, priority?: number, expires?: number}} [options]
 */
function define(name, options = {}) {
  checkName(name)
  const { input, output, ...defaults } = only(options, ['input', 'output', 'queue', 'priority', 'expires'])
  checkOptions(defaults)
  for (const [key, schema] of Object.entries({ input, output })) {
    if (schema !== undefined && typeof schema?.['~standard']?.validate !== 'function') {
      throw new TypeError(
        `task ${name}: ${key} must be a Standard Schema, such as one of zod 3.24 or valibot 1.0 and later`,
      )
    }
  }
  const definition = {
    [DEFINITION]: true,
    name,
    options: merge({}, defaults),
    input,
    output,
    returns: () => definition,
  }
  return Object.freeze(definition)
}

/**
 * Returns the definition of a task that is given by its name or by its definition.
 * @param {any} task
 * @returns {Definition}
 */
function definitionOf(task) {
  if (task?.[DEFINITION]) return task
  checkName(task)
  return { name: task, options: {} }
}

/**
 * Returns what the schema makes of the value, or throws the error that invalid creates from a list
 * of the wrong fields. Returns a promise only if the schema is asynchronous.
 * @param {Schema} schema @param {unknown} value @param {(problems: string) => Error} invalid
 */
function parse(schema, value, invalid) {
  const unwrap = (/** @type {Validated} */ { issues, value }) => {
    if (!issues) return value
    const problems = issues.map(({ path = [], message }) =>
      [path.map((part) => String(part?.key ?? part)).join('.'), message].filter(Boolean).join(': '),
    )
    throw invalid(problems.join('; '))
  }
  const result = schema['~standard'].validate(value)
  return result instanceof Promise ? result.then(unwrap) : unwrap(result)
}

/**
 * Returns the parsed argument of a task that has an input schema.
 * @param {string} name @param {Schema} input @param {unknown[]} args as decoded from JSON
 * @param {new (message: string) => Error} Invalid what to throw
 */
function parseInput(name, input, args, Invalid) {
  if (args.length > 1) throw new Invalid(`task ${name} takes one argument, not ${args.length}`)
  return parse(
    input,
    args[0],
    (problems) => new Invalid(`task ${name}: the argument, as JSON, does not match the schema: ${problems}`),
  )
}

/**
 * Throws TypeError if a worker would reject these arguments. An asynchronous schema reports that
 * through the returned promise.
 * @param {Definition} definition
 * @param {unknown[]} args as decoded from JSON
 * @param {unknown} [original] the argument before it became JSON
 */
function checkInput({ name, input }, args, original = args[0]) {
  const parsed = input && parseInput(name, input, args, TypeError)
  if (parsed instanceof Promise) return parsed
  const lost =
    input &&
    !util.isDeepStrictEqual(original, args[0]) &&
    lostDate(parseQuietly(input, original)?.value, parsed, 'the argument')
  if (lost) {
    throw new TypeError(
      `task ${name}: ${lost} is a Date that would arrive as a string: convert it in the schema, as z.coerce.date() does`,
    )
  }
  if (
    input &&
    !warnedSchemas.has(input) &&
    !util.isDeepStrictEqual(parsed, args[0]) &&
    changesItsOutput(input, parsed)
  ) {
    warnedSchemas.add(input)
    process.emitWarning(
      `the schema of the task ${name} changes a value each time it parses it, and the worker parses what you send: ` +
        'send the unparsed value, or move the conversion into the task',
      'MagneActorsWarning',
    )
  }
  return undefined
}

/** @type {WeakSet<Schema>} */
const warnedSchemas = new WeakSet()

/**
 * Returns undefined if the schema rejects the value, throws or is asynchronous.
 * @param {Schema} schema
 * @param {unknown} value
 */
function parseQuietly(schema, value) {
  try {
    const result = schema['~standard'].validate(value)
    if (!(result instanceof Promise)) return result.issues ? undefined : result
    result.catch(() => {})
  } catch {
    // a transform need not expect this value
  }
  return undefined
}

/**
 * Reports whether a schema accepts its own output and makes another value of it.
 * @param {Schema} schema
 * @param {unknown} output
 */
function changesItsOutput(schema, output) {
  const again = parseQuietly(schema, output)
  return again !== undefined && !util.isDeepStrictEqual(again.value, output)
}

/**
 * Returns the path of a Date in sent that is a string in received, or ''.
 * @param {any} sent
 * @param {any} received
 * @param {string} path
 * @returns {string}
 */
function lostDate(sent, received, path) {
  if (util.types.isDate(sent)) return typeof received === 'string' ? path : ''
  if (!(isPlain(sent) || Array.isArray(sent)) || Object(received) !== received) return ''
  return (
    Object.keys(sent)
      .map((key) => lostDate(sent[key], received[key], `${path}.${key}`))
      .find(Boolean) ?? ''
  )
}

/** @param {unknown} task */
function checkName(task) {
  if (typeof task !== 'string' || !/^[A-Za-z_<][A-Za-z0-9_.:/<>-]{0,254}$/.test(task)) {
    throw new RangeError(
      `task ${JSON.stringify(task)?.slice(0, 80)}: want a name of up to 255 letters, digits and _.:/-<>`,
    )
  }
}

module.exports = { checkInput, define, definitionOf, parse, parseInput }
