'use strict'
// What JSON would change in the values that leave a task.
const assert = require('node:assert/strict')
const test = require('node:test')
const { Jobs, RESULT, Worker, current, job } = require('..')
const { argument, decode, encode } = require('../worker/encoding')

/** Returns the JSON of a result. @param {unknown} value */
const encoded = (value) => new TextDecoder().decode(encode(value))

class Point {
  x = 1
  norm() {
    return this.x
  }
}

class Hidden {
  #x = 1
  get x() {
    return this.#x
  }
}

test('typed arrays become arrays, and other usable results stay as they are', () => {
  for (const [value, text] of [
    [new Float32Array([1, 0.5]), '[1,0.5]'],
    [new Int16Array([1, 2, 3]).subarray(1), '[2,3]'],
    [{ rows: [new Float64Array(0), new Uint8Array([7])] }, '{"rows":[[],[7]]}'],
    [{ toJSON: () => new Uint8ClampedArray([1]) }, '[1]'],
    [Buffer.from('{"a":1}'), '{"a":1}'],
    [new TextEncoder().encode('text'), 'text'],
    [{ b: Buffer.from([1]) }, '{"b":{"type":"Buffer","data":[1]}}'],
    [[new Date(0), new URL('http://a/')], '["1970-01-01T00:00:00.000Z","http://a/"]'],
    [new Point(), '{"x":1}'],
    [new BigInt64Array([2n ** 62n + 1n]), '[4611686018427387905]'],
    ['😀'.slice(0, 1), '"\\ud83d"'],
    [[undefined, null, {}, Object.create(null), Object(1), { a: undefined }], '[null,null,{},{},1,{}]'],
  ]) {
    assert.equal(encoded(value), text)
  }
})

test('a part that JSON would empty is refused in results and in arguments', () => {
  for (const [value, what] of [
    [new ArrayBuffer(2), 'a ArrayBuffer'],
    [new DataView(new ArrayBuffer(2)), 'a DataView'],
    [Object.assign(new RangeError('no'), { code: 1 }), 'an Error'],
    [Object.assign(new Map([[1, 2]]), { name: 'prices' }), 'a Map'],
    [/a/, 'a RegExp'],
    [Promise.resolve(1), 'a Promise; await it'],
    [new Map([[1, 2]]).values(), 'a (Object|Iterator)'],
    [new URLSearchParams('a=1'), 'a URLSearchParams'],
    [new Hidden(), 'a Hidden'],
    [new Date(NaN), 'an invalid Date'],
    [() => 1, 'a function'],
  ]) {
    assert.throws(() => encoded({ id: 1, part: value }), new RegExp(`the result is no JSON: part is ${what}`))
    assert.throws(() => encoded(value), new RegExp(`the result is no JSON: ${what}`))
    assert.throws(() => argument({ part: value }, 0), new RegExp(`argument 1 is no JSON: part is ${what}`))
  }
})

test('a typed array with a number that JSON lacks is refused', () => {
  assert.throws(() => encoded(new Float32Array([NaN])), /NaN/)
})

test('only an integer whose digits a number would change becomes a BigInt', () => {
  const text =
    '{"id":1234567890123456789,"max":9007199254740991,"float":100000000000000000000,"text":"1234567890123456789"}'
  const value = { id: 1234567890123456789n, max: 2 ** 53 - 1, float: 1e20, text: '1234567890123456789' }
  assert.deepEqual(decode(text), value)
  assert.equal(encoded(value), text)
  assert.throws(() => decode('[1234567890123456789,]'), SyntaxError)
})

test('the fake converts results as a worker does', async () => {
  const worker = new Worker()
  worker.task('embed', () => new Float32Array([1, 2, 3]))
  worker.task('length', (vector) => vector.length)
  worker.task('bytes', (text) => new TextEncoder().encode(text))
  const jobs = Jobs.fake({ queue: 'q', worker })
  assert.equal(await jobs.chain(job('embed'), job('length', RESULT)).call(), 3)
  assert.deepEqual(await jobs.call('bytes', '[1]'), [1])
  assert.equal(await jobs.call('bytes', 'text\n'), 'text')
  jobs.results.embed = { vector: new Float32Array([4]) }
  /** @type {import('..').Json<{vector: Float32Array}>} */
  const typed = { vector: [4] } // tsc checks that the declared type is an array too
  assert.deepEqual(await jobs.call('embed'), typed)
})

test('arguments, signals and steps refuse binary data', async () => {
  for (const value of [new Float32Array(1), new ArrayBuffer(1), new DataView(new ArrayBuffer(1))]) {
    const worker = new Worker()
    worker.task('child', () => current().send('child', { value }))
    worker.task('step', () => current().step('model', () => ({ value })), { durable: true })
    const jobs = Jobs.fake({ queue: 'q', worker })
    const refusal = new RegExp(`value is a ${value.constructor.name}`)
    await assert.rejects(jobs.call('child'), refusal)
    await assert.rejects(jobs.call('step'), refusal)
    await assert.rejects(jobs.signal('id', 'name', { value }), refusal)
  }
  assert.equal(argument({ toJSON: () => new Float32Array([1]) }, 0), '[1]')
})

test('a gather returns a member without its result, and reading that result throws', async () => {
  for (const durable of [true, false]) {
    const worker = new Worker()
    worker.task('member', (n) => (n ? n : new Map()))
    const parent = async (read) => {
      const members = await current().gather('all', [job('member', 1), job('member', 0)], 60)
      return members.map((m) => (read ? m.result : `${m.state} ${m.error?.kind}`))
    }
    worker.task('parent', parent, { durable })
    const jobs = Jobs.fake({ queue: 'q', worker })
    assert.deepEqual(await jobs.call('parent', false), ['done undefined', 'done result'])
    await assert.rejects(jobs.call('parent', true), { kind: 'StepError', message: /member .* is missing: .*a Map/ })
  }
})
