'use strict'
// Parses a broker URL by the same rules as the program; sdk/testdata/urls.json has the cases. Errors
// never quote the URL, because it may contain a password.

const SYNTAX =
  /^(amqps?):\/\/(?:([^/?#]*)@)?(?:\[([0-9a-f:.]+)\]|([^/?#:@[\]]*))(?::(\d*))?(?:\/(\/|[^/?#@]*))?(?:\?([^#@]*))?$/i
const NUMBERS = { heartbeat: 65535, connection_timeout: 2 ** 31 - 1, channel_max: 65535 } // the largest values
const TEXTS = ['cacertfile', 'certfile', 'keyfile', 'server_name_indication']

/**
 * @typedef {object} Address
 * @property {string} host
 * @property {number} port
 * @property {string} user
 * @property {string} password
 * @property {string} vhost
 * @property {boolean} tls
 * @property {{heartbeat?: number, connection_timeout?: number, channel_max?: number, cacertfile?: string,
 *   certfile?: string, keyfile?: string, server_name_indication?: string, auth_mechanism?: string[]}} options
 * @property {URLSearchParams} query all options, including those of other clients
 */

/** @param {string | URL} url @returns {Address} */
function parseURL(url) {
  const text = String(url)
  const match = /[\s\p{Cc}]/u.test(text) ? null : SYNTAX.exec(text)
  if (!match) throw invalid()
  const [, scheme, login, ipv6, host, digits, vhost, search] = match
  const tls = scheme.toLowerCase() === 'amqps'
  const port = digits ? Number(digits) : tls ? 5671 : 5672
  if (port < 1 || port > 65535) throw invalid()
  const [user, ...rest] = (login ?? 'guest').split(':')
  const query = new URLSearchParams(search)
  return {
    host: ipv6 || decode(host) || 'localhost',
    port,
    user: decode(user),
    password: rest.length ? decode(rest.join(':')) : 'guest',
    vhost: decode(vhost || '/'),
    tls,
    options: optionsOf(query),
    query,
  }
}

/** @param {URLSearchParams} query */
function optionsOf(query) {
  /** @type {Record<string, any>} */
  const options = {}
  for (const [name, largest] of Object.entries(NUMBERS)) {
    const value = query.get(name)
    if (value === null) continue
    if (!/^\d+$/.test(value) || Number(value) > largest) {
      throw new RangeError(`the broker's URL: ${name} must be a whole number from 0 to ${largest}`)
    }
    options[name] = Number(value)
  }
  for (const name of TEXTS) {
    if (query.get(name)) options[name] = query.get(name)
  }
  if (query.has('auth_mechanism')) options.auth_mechanism = query.getAll('auth_mechanism')
  return options
}

/** @param {string} text */
function decode(text) {
  try {
    return decodeURIComponent(text)
  } catch {
    throw invalid()
  }
}

function invalid() {
  return new RangeError(
    "the broker's URL: want amqp://user:password@host:5672/vhost or amqps://..., with special characters percent-encoded",
  )
}

module.exports = { parseURL }
