'use strict'
// Tells whether the embedded broker at the default address belongs to another project (sdk/testdata/projects.json).
const { statSync } = require('node:fs')
const { basename, dirname, join, resolve } = require('node:path')

const DATA = 'magne-data'

/**
 * @typedef {object} Sender what a sender knows about its project
 * @property {string} [stateDir] MAGNE_STATE_DIR, if it has a magne-data
 * @property {string} [root] the nearest directory with a magne-data
 * @property {boolean} mayBeParent root is above the working directory, or it is HOME, in which cron jobs start
 */
/** @typedef {{data_dir?: unknown, state_dir?: unknown, project_dir?: string}} Server the properties that the broker announces */
/** @typedef {typeof identifyDirectory} Identify */

/**
 * Returns why this process must not send to the broker, or '' if it may.
 * @param {Server} server @param {string} stateDir
 */
function refusal(server, stateDir) {
  let cwd
  try {
    cwd = process.cwd()
  } catch {
    return '' // the working directory was deleted
  }
  const found = otherProject(server, findSender(cwd, stateDir), identifyDirectory)
  if (!found) return ''
  return (
    `that broker belongs to another project. Its data is in ${found.theirs}, and this project's is in ${found.ours}. ` +
    "Stop that instance and start this project's, or give each project its own MAGNE_BROKER_EMBEDDED_LISTEN. " +
    'To send to that broker on purpose, set MAGNE_BROKER_URL'
  )
}

/**
 * Returns the broker's directory and the sender's, or undefined if they may be of one project.
 * @param {Server} server @param {Sender} sender @param {Identify} identify
 */
function otherProject({ data_dir: data, state_dir: state, project_dir: project }, sender, identify) {
  if (typeof state === 'string') {
    const ours = sender.stateDir
    if (!ours || [undefined, identify(ours)].includes(identify(state))) return undefined
    return identify(join(state, DATA)) === identify(join(ours, DATA)) ? undefined : { theirs: state, ours }
  }
  if (typeof data !== 'string') return undefined
  const ours = [sender.stateDir, sender.root].flatMap((place) => (place ? join(place, DATA) : []))
  if (!ours.length || [undefined, ...ours.map(identify)].includes(identify(data))) return undefined
  return mayOwn(sender, project ?? dirname(data), data, identify) ? undefined : { theirs: data, ours: ours[0] }
}

/**
 * Returns whether the instance that runs in project may be the sender's, although it has other data.
 * @param {Sender} sender @param {string} project @param {string} data @param {Identify} identify
 */
function mayOwn({ root, mayBeParent }, project, data, identify) {
  if (!root) return false
  const isRenamed = basename(data) !== DATA && withParents(data).map(identify).includes(identify(root))
  if (isRenamed || identify(root) === identify(project)) return true // a setting has moved its data
  const above = withParents(dirname(project)).map(identify)
  // The instance may have begun in another release.
  if (basename(dirname(root)) === 'releases' && above.includes(identify(dirname(root)))) return true
  return mayBeParent && above.includes(identify(root)) // a parent of the project has an old magne-data
}

/** @param {string} cwd @param {string} stateDir @returns {Sender} */
function findSender(cwd, stateDir) {
  const hasData = (/** @type {string} */ dir) => identifyDirectory(join(dir, DATA)) !== undefined
  const state = resolve(cwd, stateDir)
  const root = withParents(cwd).find(hasData)
  const mayBeParent = root !== cwd || identifyDirectory(cwd) === identifyDirectory(process.env.HOME ?? '')
  return { stateDir: stateDir && hasData(state) ? state : undefined, root, mayBeParent }
}

/** @param {string} dir @returns {string[]} */
function withParents(dir) {
  return dir === dirname(dir) ? [dir] : [dir, ...withParents(dirname(dir))]
}

/**
 * Returns a value that is equal for all paths of one directory, or undefined if this process does not see it.
 * @param {string} path
 */
function identifyDirectory(path) {
  try {
    const found = statSync(path, { bigint: true })
    return found.isDirectory() ? `${found.dev}:${found.ino}` : undefined
  } catch {
    return undefined
  }
}

module.exports = { refusal }
