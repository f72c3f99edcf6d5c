'use strict'
// Tasks whose results JSON would change, or that are too large. worker.py has the same tasks.
const { Worker, current, job } = require(process.env.SDK)

const worker = new Worker()

worker.task('embed', () => ({ vector: new Float32Array([1, 2.5]) }))

worker.task('text', (size) => {
  current().progress(50, 'é'.repeat(600))
  return 'x'.repeat(size)
})

worker.task('unencodable', () => NaN)

worker.task(
  'parent',
  async () => {
    const members = await current().gather('texts', [job('text', 70_000), job('text', 2_000_000)], 3600)
    try {
      return members.map((m) => m.result.length)
    } catch (e) {
      return [members[0].result.length, e.name]
    }
  },
  { durable: true },
)

worker.run()
