'use strict'
// Records each task's completion time in a shared file: see ../internal/tally. A timer writes the
// records out, so that a task makes no system call.
const fs = require('node:fs')

const file = fs.openSync(process.env.BENCH_TALLY, 'a')
const origin = performance.timeOrigin
const records = new Float64Array(8192)
let used = 0

function write() {
  if (used > 0) fs.writeSync(file, records, 0, 8 * used)
  used = 0
}

/** Records that the task with this index has finished. */
exports.done = (index) => {
  if (used === 0) setTimeout(write, 10)
  records[used++] = index
  records[used++] = origin + performance.now()
  if (used === records.length) write()
}

/** The task that the Node.js workers run. */
exports.chore = async (index, seconds) => {
  if (seconds) await new Promise((resolve) => setTimeout(resolve, Math.round(1000 * seconds)))
  exports.done(index)
}

/** Measures a sender: calls send with the arguments of `size` jobs at a time, and records them when it has resolved. */
exports.sendAll = async (size, send) => {
  const n = Number(process.env.BENCH_N)
  for (let first = 0; first < n; first += size) {
    const calls = Array.from({ length: Math.min(size, n - first) }, (_, i) => [first + i, 0, 'abcdefghijklmnop'])
    await send(calls)
    for (const [index] of calls) exports.done(index)
  }
  setInterval(write, 1000) // stay alive until the benchmark has read this process's CPU time
}
