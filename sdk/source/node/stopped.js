'use strict'
// Records where the failure of a branch has stopped the other branches, so that later runs stop them at the same steps and waits.

const STOPPED_STEP = '(stopped branches)' // magne-actors knows this name

class StoppedOperations {
  /** @type {Set<string>} */ #recorded = new Set()
  /** @type {string[]} */ #new = []
  #steps = 0
  /** @type {Promise<void> | undefined} */ #saving
  #request

  /**
   * @param {Record<string, any>} values what earlier runs have recorded
   * @param {(kind: string, name: string, seconds?: number, value?: string) => Promise<string>} request
   */
  constructor(values, request) {
    this.#request = request
    while (`step:${STOPPED_STEP}#${this.#steps + 1}` in values) {
      for (const id of values[`step:${STOPPED_STEP}#${++this.#steps}`]) this.#recorded.add(id)
    }
  }

  /** Whether an earlier run has stopped at this operation. @param {string} id */
  has(id) {
    return this.#recorded.has(id)
  }

  /** @param {string} id */
  add(id) {
    if (!this.has(id)) this.#new.push(id)
  }

  /** Called only when the task continues after the failure, because a replay does not try a failed step again if anything was recorded after it. */
  save() {
    if (this.#new.length) this.#saving = this.#record(`${STOPPED_STEP}#${++this.#steps}`, this.#new.splice(0))
    return this.#saving
  }

  /** @param {string} name @param {string[]} ids */
  async #record(name, ids) {
    await this.#saving
    await this.#request('step', name)
    await this.#request('record', name, 0, JSON.stringify(ids))
  }
}

module.exports = { STOPPED_STEP, StoppedOperations }
