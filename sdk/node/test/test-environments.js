'use strict'
// What Next.js, Jest, minifiers, Bun and Deno change for the package, simulated without installing them.
const assert = require('node:assert/strict')
const { spawnSync } = require('node:child_process')
const test = require('node:test')
const vm = require('node:vm')
const sdk = require('..')
const { sharedClass } = require('../job')

const errors = Object.keys(sdk).filter((name) => sdk[name].prototype instanceof Error)

test('two copies of the package share their errors and jobs', async () => {
  for (const path of Object.keys(require.cache)) delete require.cache[path]
  const copy = require('..')
  assert.notEqual(copy.Jobs, sdk.Jobs)
  for (const name of errors) assert.equal(copy[name], sdk[name], name)
  const worker = new copy.Worker()
  worker.task('double', (n) => 2 * n)
  const jobs = sdk.Jobs.fake({ queue: 'work', worker })
  assert.equal(await jobs.chain(copy.job('double', 1), sdk.job('double', copy.RESULT)).call(), 4)
  assert.equal((await jobs.sendMany([copy.job('double', 1)])).length, 1)
})

test('an error class keeps its name when a minifier renames it', () => {
  assert.equal(sharedClass('Example', class a extends Error {}).name, 'Example')
  for (const name of errors) assert.equal(sdk[name].name, name)
})

test('values from another realm are accepted', async () => {
  const jobs = sdk.Jobs.fake({ queue: 'work' })
  await jobs.send('echo', vm.runInNewContext('({ metadata: {} })'))
  assert.deepEqual(jobs.sent[0].args, [{ metadata: {} }])
  await jobs.list({ since: vm.runInNewContext('new Date()') })
})

test('an instance without public fields is refused', async () => {
  class Filter {}
  const jobs = sdk.Jobs.fake({ queue: 'work' })
  await assert.rejects(jobs.send('echo', new Filter()), /a Filter without public fields.*{ \.\.\.value }/)
  await assert.rejects(jobs.send('echo', new Map([[1, 2]])), /a Map$/) // spreading would lose its entries
})

for (const runtime of ['Bun', 'Deno']) {
  test(`on ${runtime}, a worker says that it needs Node.js, and a fake works`, () => {
    const script = `
      process.versions.${runtime.toLowerCase()} = '1.0.0'
      const { Jobs, Worker } = require('..')
      const worker = new Worker()
      worker.task('greet', () => 'hello')
      Jobs.fake({ queue: 'work', worker }).call('greet').then(console.log)`
    const stdio = Array(5).fill('pipe')
    const run = (env) => spawnSync(process.execPath, ['-e', script], { cwd: __dirname, env, stdio, encoding: 'utf8' })
    const supervised = run({ ...process.env, MAGNE_PROTO: '1' })
    assert.equal(supervised.status, 1)
    assert.match(supervised.stderr, new RegExp(`needs Node.js, but this one runs on ${runtime}`))
    assert.equal(run(process.env).stdout, 'hello\n')
    if (runtime === 'Deno') assert.equal(run({ ...process.env, MAGNE_PROTO: '1', MAGNE_FD_IN: '0' }).status, 0)
  })
}
