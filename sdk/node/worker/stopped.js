'use strict'
// Records where the failure of a branch has stopped the other branches, so that later runs stop them at the same steps
// and waits. An entry "added LABEL" says instead that a step was added to the code before recorded steps.
// "aborted LABEL" says that an AbortSignal has stopped it. The task gets that error at the position of the entry.

const STOPPED_STEP = '(stopped branches)' // magne-actors knows this name
const ENTRIES_IN_STEP = 100 // keeps the value small

class StoppedOperations {
  /** @type {Map<string, string>} */ recorded = new Map() // with the key of the step that has each entry
  /** @type {string[]} */ unsaved = []
  #steps = 0
  #request

  /**
   * @param {Record<string, any>} values what earlier runs have recorded
   * @param {(kind: string, name: string, seconds?: number, value?: string) => Promise<string>} request
   */
  constructor(values, request) {
    this.#request = request
    while (`step:${STOPPED_STEP}#${this.#steps + 1}` in values) {
      const key = `step:${STOPPED_STEP}#${++this.#steps}`
      for (const entry of values[key]) this.recorded.set(entry, key)
    }
  }

  /** @param {string} entry */
  add(entry) {
    if (!this.recorded.has(entry)) this.unsaved.push(entry)
  }

  /** Called before the job starts anything else, or is suspended. */
  async save(beforeRecord = () => {}) {
    while (this.unsaved.length) {
      const name = `${STOPPED_STEP}#${++this.#steps}`
      await this.#request('step', name)
      beforeRecord()
      await this.#request('record', name, 0, JSON.stringify(this.unsaved.splice(0, ENTRIES_IN_STEP)))
    }
  }
}

module.exports = { STOPPED_STEP, StoppedOperations }
