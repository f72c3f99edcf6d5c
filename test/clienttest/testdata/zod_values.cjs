'use strict'
// For generated zod schemas, a task receives what the schema makes of the sent value, or send refuses it.
const assert = require('node:assert/strict')
const test = require('node:test')
const { Jobs, Worker, define } = require('magne-actors')
const { z } = require('zod')

let state = Number(process.env.MAGNE_TEST_SEED) % 2 ** 30 || 1
const pick = (list) => list[(state = (state * 48271) % 2147483647) % list.length]
const day = new Date(Date.UTC(2030, 0, 31))
const fields = [
  [z.string(), ['', 'ü']],
  [z.number(), [0, 1.5, 2 ** 53]],
  [z.boolean().default(false), [true, undefined]],
  [z.coerce.date(), [day]],
  [z.date(), [day]],
  [z.unknown(), [1, [day], NaN]],
  [z.union([z.string(), z.date()]), ['a', day]],
  [z.bigint(), [1n]],
  [z.array(z.int()).nullable(), [[], [1], null]],
  [z.string().transform((text) => text.length), ['abc']],
]

function generate(depth) {
  const parts = ['a', 'b', 'c'].slice(0, pick([1, 2, 3])).map((name) => {
    if (depth && pick([true, false, false, false])) return [name, ...generate(depth - 1)]
    const [schema, values] = pick(fields)
    return [name, schema, pick(values)]
  })
  return [
    z.object(Object.fromEntries(parts.map(([name, schema]) => [name, schema]))),
    Object.fromEntries(parts.map(([name, , value]) => [name, value])),
  ]
}

test('a value arrives or is refused', async () => {
  let arrived = 0
  for (let i = 0; i < 300; i++) {
    const [input, value] = generate(2)
    const [task, worker, got] = [define('echo', { input }), new Worker(), []]
    worker.task(task, (argument) => {
      got.push(argument)
    })
    const jobs = Jobs.fake({ queue: 'q', worker })
    if (!(await jobs.send(task, value).catch((e) => assert.equal(e.name, 'TypeError')))) continue
    await jobs.drain()
    assert.deepEqual(got, [input.parse(value)])
    arrived++
  }
  assert.ok(arrived > 50 && arrived < 300, `${arrived} arrived`)
})
