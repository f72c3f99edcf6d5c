'use strict'
// Finds the value of a message key in a job, for the fake.

/**
 * Returns null if the job has no value.
 * @param {string | undefined} key such as 'kwarg:customer'
 * @param {{task: string, args: any[], headers?: Record<string, string>}} job
 * @returns {unknown}
 */
function valueOf(key, { task, args, headers }) {
  const [where, name = ''] = key?.split(/:(.*)/) ?? []
  /** @type {Record<string, any>} */
  const sources = { task: { '': task }, header: headers, kwarg: args.length === 1 ? args[0] : undefined, arg: args }
  return (where === 'kwarg' ? fieldOf(sources.kwarg, name) : sources[where]?.[name]) ?? null
}

/**
 * If no field has the whole name, the part after its first dot names a nested field.
 * @param {any} value
 * @param {string} name
 * @returns {unknown}
 */
function fieldOf(value, name) {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined
  if (Object.hasOwn(value, name)) return value[name]
  const [outer, inner] = name.split(/\.(.*)/)
  return inner === undefined ? undefined : fieldOf(value[outer], inner)
}

module.exports = { valueOf }
